import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished } from 'vitest';

const START = join(import.meta.dirname, '../bin/start.mjs');

async function startAndStop(cwd: string, ...args: string[]): Promise<void> {
  const command = [process.execPath, START, '--port', '0', ...args];
  const child = spawn('sh', ['-c', 'umask 022; exec "$@"', 'sh', ...command], {
    cwd,
    env: { ...process.env, CIRCLET_LOG_LEVEL: 'silent' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'exit');
  await Promise.race([once(child.stdout, 'data'), exited]);
  child.kill('SIGTERM');
  expect(await exited).toEqual([0, null]);
}

const openIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter(
    (name) => (statSync(join(directory, name)).mode & 0o077) !== 0,
  );

it('a development cluster keeps its directory private and out of Git, also one that exists already', async () => {
  const project = temporaryFolder();
  const ignoreFile = join(project, '.circlet/.gitignore');
  await startAndStop(project);
  expect(openIn(project)).toEqual([]);
  expect(readFileSync(ignoreFile, 'utf8')).toBe('*\n');

  rmSync(ignoreFile);
  chmodSync(join(project, '.circlet/storage-0/store.sqlite'), 0o644);
  await startAndStop(project);
  expect(openIn(project)).toEqual([]);
  expect(readFileSync(ignoreFile, 'utf8')).toBe('*\n');
});

it.each([
  { what: 'a new directory', data: 'data', isIgnored: true },
  { what: 'the empty working directory', data: '.', isIgnored: false },
  { what: "a directory with the user's files", data: '..', isIgnored: false },
])('with --data naming $what, a .gitignore is written: $isIgnored', async ({ data, isIgnored }) => {
  const cwd = join(temporaryFolder(), 'project');
  mkdirSync(cwd);
  await startAndStop(cwd, '--data', data);
  expect(existsSync(join(cwd, data, '.gitignore'))).toBe(isIgnored);
});

import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll } from 'vitest';

/**
 * Uses a memory file system if there is one: the tests check which calls are made, not the disk underneath.
 */
const ROOT = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

/** Creates a temporary directory that is removed after the test file has run. */
export function scratch(): string {
  const directory = mkdtempSync(join(ROOT, 'circlet-'));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export const COMMITTER = join(import.meta.dirname, 'committer.ts');

/** Returns whether a system tool works here. If not, prints which test is skipped. */
export function works(skipped: string, command: string, ...args: readonly string[]): boolean {
  const { status } = spawnSync(command, args, { stdio: 'ignore' });
  if (status === 0) return true;
  process.stderr.write(`\nSKIPPED: ${skipped}: "${command} ${args.join(' ')}" does not work here\n\n`);
  return false;
}

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { startCluster, type TestCluster } from 'circlet/testing';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { findProgram } from '../scripts/ensure-programs.ts';

const ROOT = join(import.meta.dirname, '..');
const directory = mkdtempSync(join(tmpdir(), 'circlet-getting-started-'));
let cluster: TestCluster;
let env: NodeJS.ProcessEnv;
/** The page's shell blocks after the installation, each with the output that the page shows for it. */
let steps: readonly { readonly command: string; readonly output: string | undefined }[];

/** Stands in for step 1, with the sources instead of a tarball and with free ports, and saves the page's files. */
beforeAll(async () => {
  cluster = await startCluster();
  const [appPort] = await freePorts(1);
  const page = readFileSync(join(import.meta.dirname, 'getting-started.md'), 'utf8').replaceAll(
    /127\.0\.0\.1:8080|\b3000\b/g,
    (address) => (address === '3000' ? String(appPort) : new URL(cluster.url).host),
  );
  const blocks = [...page.matchAll(/^```(\w+)\n(.*?)^```$/gms)].map(([, language, text = '']) => ({
    language,
    text,
  }));
  for (const { text } of blocks) {
    const [, file] = /^(?:\/\/|#) (\S+)\n/.exec(text) ?? [];
    if (file !== undefined) writeFileSync(join(directory, file), text);
  }
  steps = blocks
    .flatMap(({ language, text }, i) => {
      const next = blocks[i + 1];
      return language === 'sh'
        ? { command: text, output: next?.language === 'text' ? next.text.trim() : undefined }
        : [];
    })
    .slice(1);
  writeFileSync(join(directory, 'package.json'), '{"type": "module"}');
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(ROOT, join(directory, 'node_modules/circlet'));
  for (const name of ['hono', '@hono'])
    symlinkSync(join(ROOT, 'node_modules', name), join(directory, 'node_modules', name));
  env = {
    ...process.env,
    PATH: [dirname(process.execPath), process.env['PATH']].join(delimiter),
    NODE_OPTIONS: '--conditions=circlet-source',
    CIRCLET_URL: cluster.url,
    FORCE_COLOR: '0',
  };
});
afterAll(async () => {
  rmSync(directory, { recursive: true });
  await cluster.stop();
});

async function run(command: string): Promise<string> {
  const npx = 'npx() { shift; node node_modules/circlet/cli/bin/circlet.mjs "$@"; }';
  const { stdout } = await promisify(execFile)('sh', ['-ec', `${npx}\n${command}`], { cwd: directory, env });
  return stdout.trim();
}

it('the curl and JavaScript steps of the getting-started page print what it shows', async () => {
  const server = spawn(process.execPath, ['server.js'], { cwd: directory, env });
  onTestFinished(() => void server.kill());
  expect(String(await once(server.stdout, 'data'))).toBe('listening\n');
  const own = steps.filter(({ command }) => !/^(?:python3|go) /.test(command));
  expect(own).toHaveLength(6);
  for (const { command, output } of own)
    expect(await run(command), command).toEqual(output ?? expect.stringMatching(/pass 1$/m));
});

it.for([
  ['python3', ['bike'], 'piano'],
  ['go', ['bike', 'piano'], 'tent'],
] as const)(
  'the %s program of the getting-started page changes a value, merges siblings and recreates a deleted key',
  { timeout: 180_000 },
  async ([program, before, wish], { skip }) => {
    skip(findProgram(program) === undefined, `${program} is not installed`);
    const { command = '', output } = steps.find((step) => step.command.startsWith(program)) ?? {};
    const key = `${cluster.url}/v1/kv/wishes/alice`;
    const put = (list: readonly string[]) => fetch(key, { method: 'PUT', body: JSON.stringify(list) });
    const stored = async () => (await fetch(key)).json();

    await fetch(key, { method: 'DELETE' });
    await run(command);
    expect(await stored()).toEqual([wish]);

    await put(before);
    expect((await fetch(key)).status).toBe(300);
    expect(await run(command)).toBe(output);
    expect(await stored()).toEqual([...before, wish]);

    expect(await run(command)).toBe(output);
    expect(await stored()).toEqual([...before, wish]);
  },
);

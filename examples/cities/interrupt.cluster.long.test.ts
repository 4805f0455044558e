import { spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { expect, it, onTestFinished } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const hasProc = process.platform === 'linux';
if (!hasProc)
  process.stderr.write('SKIPPED: the Ctrl-C tests, because they need /proc to find leftover processes\n');

/** Runs an npm script as a terminal does, in a process group of its own. Its descendants are recognised by their TMPDIR. */
function npmRun(args: (directory: string) => readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-interrupt-'));
  const npm = spawn('npm', ['run', '--silent', '--no-update-notifier', ...args(directory)], {
    cwd: ROOT,
    env: { ...process.env, TMPDIR: directory },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  for (const stream of [npm.stdout, npm.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk));
  const processes = () =>
    readdirSync('/proc')
      .filter((pid) => /^\d+$/.test(pid) && procFile(pid, 'environ').includes(`TMPDIR=${directory}\0`))
      .map((pid) => ({ pid: Number(pid), command: procFile(pid, 'cmdline').replaceAll('\0', ' ') }));
  onTestFinished(() => {
    for (const { pid } of processes()) process.kill(pid, 'SIGKILL');
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  return {
    /** Waits for a text in the output or in the command line of a descendant. */
    reaches: (text: string) =>
      expect
        .poll(() => [output, ...processes().map(({ command }) => command)].join('\n'), { timeout: 90_000 })
        .toContain(text),
    /** Signals the whole process group, or npm alone, and waits until no descendant is left. */
    async interrupt(signal: NodeJS.Signals, to: string) {
      process.kill(to === 'group' ? -Number(npm.pid) : Number(npm.pid), signal);
      await expect.poll(processes, { timeout: 30_000 }).toEqual([]);
    },
    dataLeft: () => readdirSync(directory).filter((name) => name.startsWith('circlet-')),
    output: () => output,
  };
}

/** Reads a file in /proc. Returns an empty string if the process has exited or belongs to another user. */
function procFile(pid: string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'latin1');
  } catch (error) {
    if (['ENOENT', 'ESRCH', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return '';
    throw error;
  }
}

it.runIf(hasProc).each([
  ['group', 'while pods start', 'storage.mjs'],
  ['process', 'while a pod is frozen and the import runs', 'SIGSTOP storage-3'],
])('SIGINT to the %s of the cities example %s leaves no process and no data', async (to, _, phase) => {
  const run = npmRun((dir) => ['example:cities', '--', '--records', '500', '--report', join(dir, 'report')]);
  await run.reaches(phase);
  expect(run.dataLeft()).toHaveLength(1);
  await run.interrupt('SIGINT', to);
  expect(run.dataLeft()).toEqual([]);
});

it.runIf(hasProc)('SIGINT to the copy example during its import leaves no process and no data', async () => {
  const run = npmRun(() => ['example:copy', '--', '--records', '20000']);
  await run.reaches('circlet.mjs import');
  expect(run.dataLeft()).toHaveLength(2);
  await run.interrupt('SIGINT', 'group');
  expect(run.dataLeft()).toEqual([]);
});

it.runIf(hasProc)('SIGTERM to a benchmark leaves no process and no data', async () => {
  const run = npmRun(() => ['bench', '--', 'peers']);
  await run.reaches('storage.mjs');
  await run.interrupt('SIGTERM', 'process');
  expect(run.dataLeft()).toEqual([]);
});

it.runIf(hasProc).each(['SIGINT', 'SIGHUP'] as const)(
  '%s to "cluster up" while pods start leaves no process and reports no failure',
  async (signal) => {
    const [port] = await freePorts(1);
    const run = npmRun((dir) => ['cluster', '--', 'up', '--data', join(dir, 'data'), '--port', `${port}`]);
    await run.reaches('coordinator.mjs');
    await run.interrupt(signal, 'group');
    expect(run.output()).not.toContain('cluster:');
  },
);

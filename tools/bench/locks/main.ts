import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { startCluster } from '@circlet/cluster/testing.ts';
import { Argument, Command } from 'commander';
import {
  GO_SOURCES,
  installPython,
  PYTHON,
  PYTHON_SOURCES,
  run,
  TOOLS,
} from '../../../clients/testing/install.ts';
import { cpuUs } from '../runner/cpu.ts';
import { aboveZero, againstOption, positive } from '../runner/flags.ts';
import { type Row, tablePrinter } from '../runner/report.ts';

interface Flags {
  readonly locks: number;
  readonly seconds: number;
  readonly share: number;
  readonly against?: string;
}

const PERIOD_MS = 100;

/**
 * Each returns the command of a holder. That acquires its locks at once, with the default lease, and then
 * answers each line of input with the number that it has lost.
 */
const HOLDERS: Readonly<Record<string, () => Promise<string[]>>> = {
  javascript: async () => [process.execPath, join(import.meta.dirname, 'hold.ts')],
  go: async () => {
    const program = join(TOOLS, 'hold');
    await run(GO_SOURCES, ['go', 'build', '-o', program, join(import.meta.dirname, 'hold.go')]);
    return [program];
  },
  python: async () => {
    if (!existsSync(PYTHON)) await installPython();
    return [PYTHON, '-B', join(import.meta.dirname, 'hold.py')];
  },
};

/** Whether one process keeps many locks, and at what cost. `--against` adds the other checkout's Python client. */
export const preset = new Command('bench:locks')
  .addArgument(new Argument('[clients...]', 'clients to run').choices(Object.keys(HOLDERS)))
  .option('--locks <n>', 'locks that the process holds', positive, 1_000)
  .option(
    '--seconds <n>',
    'how long it holds them; a lock that is not renewed is lost after 13.5',
    aboveZero,
    14,
  )
  .option('--share <n>', 'the share of that time in which it may run, as under a CPU limit', aboveZero, 1)
  .addOption(againstOption)
  .action(async (names: readonly string[], flags: Flags) => {
    await using cluster = await startCluster();
    const printRow = tablePrinter(14);
    for (const [name, prepare] of Object.entries(HOLDERS)) {
      if (names.length > 0 && !names.includes(name)) continue;
      const command = [...(await prepare()), cluster.url];
      printRow({ client: name, ...(await hold(command, PYTHON_SOURCES, flags)) });
      if (name === 'python' && flags.against !== undefined)
        printRow({
          client: 'python, other',
          ...(await hold(command, join(flags.against, 'clients/python'), flags)),
        });
    }
  });

async function hold(
  [program = '', ...args]: readonly string[],
  PYTHONPATH: string,
  flags: Flags,
): Promise<Row> {
  const child = spawn(program, [...args, randomUUID(), String(flags.locks)], {
    env: { ...process.env, PYTHONPATH },
  });
  let log = '';
  child.stderr.on('data', (chunk) => (log = `${log}${chunk}`.slice(-2_000)));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const countLost = async (): Promise<number> => {
    child.stdin.write('\n');
    const { done, value } = await lines.next();
    if (done) throw new Error(`the holder has ended: ${log}`);
    return Number(value);
  };
  try {
    await countLost();
    const pid = Number(child.pid);
    const [beforeUs, beganMs] = [cpuUs([pid]), performance.now()];
    let [threads, files] = [0, 0];
    while (performance.now() - beganMs < flags.seconds * 1_000) {
      if (flags.share < 1) child.kill('SIGSTOP');
      threads = Math.max(threads, readdirSync(`/proc/${pid}/task`).length);
      files = Math.max(files, readdirSync(`/proc/${pid}/fd`).length);
      await setTimeout(PERIOD_MS * Math.max(0, 1 - flags.share));
      child.kill('SIGCONT');
      await setTimeout(PERIOD_MS * flags.share);
    }
    const percent = (cpuUs([pid]) - beforeUs) / (performance.now() - beganMs) / 10;
    return {
      locks: flags.locks,
      lost: await countLost(),
      'CPU, % of a core': percent,
      threads,
      'open files': files,
    };
  } finally {
    child.kill('SIGKILL');
  }
}

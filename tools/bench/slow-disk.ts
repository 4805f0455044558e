import { execFileSync } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { againstOption } from './checkout.ts';
import { positive } from './numbers.ts';
import { measure, type Phase, type PhaseResult } from './load.ts';
import { startCirclet } from './peers/circlet.ts';
import type { Target } from './peers/target.ts';

/**
 * `npm run bench:slow-disk`: the latency of a GET beside a stream of puts, as a ratio to its latency in a quiet
 * cluster, when every sync of the servers takes longer. It needs Linux and a C compiler.
 */
const { delayMs, puts, seconds, rounds, against } = new Command('bench:slow-disk')
  .option('--delay-ms <n>', 'time added to every fsync', positive, 5)
  .option('--puts <n>', 'puts a second', positive, 150)
  .option('--seconds <n>', 'length of each phase', positive, 5)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .addOption(againstOption)
  .parse()
  .opts<{ delayMs: number; puts: number; seconds: number; rounds: number; against?: string }>();

const CLIENTS = 32;
const KEYS = 2_000;
const GETS_PER_SECOND = 200;

const SLOW_SYNCS = `
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int file) { usleep(DELAY_US); return syscall(SYS_fsync, file); }
int fdatasync(int file) { usleep(DELAY_US); return syscall(SYS_fdatasync, file); }
`;

const print = (line: string) => process.stdout.write(`${line}\n`);
const directory = mkdtempSync(join(tmpdir(), 'circlet-slow-disk-'));
try {
  const library = join(directory, 'slow-syncs.so');
  const flags = ['-shared', '-fPIC', `-DDELAY_US=${Math.round(delayMs * 1000)}`, '-x', 'c'];
  execFileSync('cc', [...flags, '-o', library, '-'], { input: SLOW_SYNCS });
  // The servers inherit this.
  process.env['LD_PRELOAD'] = library;
  await report('circlet');
  if (against !== undefined) await report('other', against);
} finally {
  rmSync(directory, { recursive: true });
}

async function report(name: string, root?: string): Promise<void> {
  const target = await startCirclet(name, 2 * CLIENTS, root);
  const put = (client: number, key: number) => target.put(client, key, randomBytes(256));
  const get = (client: number) => target.get(client, randomInt(KEYS));
  try {
    await run(target, { operations: KEYS, run: put });
    await run(target, { operations: KEYS, run: get });
    const gets = { operations: seconds * GETS_PER_SECOND, perSecond: GETS_PER_SECOND, run: get };
    const ratios: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const quiet = await run(target, gets);
      const [busy, written] = await Promise.all([
        run(target, gets),
        run(target, {
          operations: seconds * puts,
          perSecond: puts,
          run: (client) => put(client, randomInt(KEYS)),
        }),
      ]);
      ratios.push(busy.p50Ms / quiet.p50Ms);
      print(
        `${name}: quiet GET ${latencyOf(quiet)}; beside puts ${latencyOf(busy)}; PUT ${latencyOf(written)}`,
      );
    }
    const ratio = ratios.toSorted((a, b) => a - b)[rounds >> 1] ?? Number.NaN;
    print(`${name}: a GET beside ${puts} puts a second has ${ratio.toFixed(2)} times its quiet median`);
  } finally {
    await target.stop();
  }
}

async function run(
  target: Target,
  phase: Pick<Phase, 'operations' | 'perSecond' | 'run'>,
): Promise<PhaseResult> {
  const result = await measure({ ...phase, name: target.name, clients: CLIENTS, servers: target.servers });
  if (result.errors > 0) throw new Error(`${result.errors} requests to ${target.name} failed`);
  return result;
}

function latencyOf({ p50Ms, p99Ms }: PhaseResult): string {
  return `p50 ${p50Ms.toFixed(2)} p99 ${p99Ms.toFixed(1)} ms`;
}

import { execFileSync } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { join } from 'node:path';
import { Command } from 'commander';
import { BenchCluster } from './runner/cluster.ts';
import { scratchFolder } from './runner/filled-store.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { measureAll, type PhaseResult } from './runner/load.ts';
import { print } from './runner/report.ts';
import { runRounds } from './runner/rounds.ts';

type Options = Record<'delayMs' | 'puts' | 'seconds' | 'rounds', number> & { against?: string };

const CLIENTS = 32;
const KEYS = 2_000;
const GETS_PER_SECOND = 200;

const SLOW_SYNCS = `
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int file) { usleep(DELAY_US); return syscall(SYS_fsync, file); }
int fdatasync(int file) { usleep(DELAY_US); return syscall(SYS_fdatasync, file); }
`;

/**
 * The latency of a GET beside a stream of puts, as a ratio to its latency in a quiet cluster, when every sync of
 * the servers takes longer. It needs Linux and a C compiler.
 */
export const preset = new Command('bench:slow-disk')
  .option('--delay-ms <n>', 'time added to every fsync', positive, 5)
  .option('--puts <n>', 'puts a second', positive, 150)
  .option('--seconds <n>', 'length of each phase', positive, 5)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .addOption(againstOption)
  .action(async (options: Options) => {
    using folder = scratchFolder();
    const library = join(folder.path, 'slow-syncs.so');
    const flags = ['-shared', '-fPIC', `-DDELAY_US=${options.delayMs * 1000}`, '-x', 'c'];
    execFileSync('cc', [...flags, '-o', library, '-'], { input: SLOW_SYNCS });
    for (const { name, root } of checkoutsOf(options)) {
      await using cluster = await BenchCluster.start(2 * CLIENTS, { root, env: { LD_PRELOAD: library } });
      await compare(name, cluster, options);
    }
  });

async function compare(
  name: string,
  cluster: BenchCluster,
  { puts, seconds, rounds }: Options,
): Promise<void> {
  const put = (client: number, key = randomInt(KEYS)) => cluster.put(client, key, randomBytes(256));
  const get = (client: number) => cluster.get(client, randomInt(KEYS));
  const stream = (perSecond: number, run: (client: number) => Promise<unknown>) =>
    measureAll({
      clients: CLIENTS,
      operations: seconds * perSecond,
      perSecond,
      run: (client) => run(client),
    });
  for (const run of [put, get]) await measureAll({ clients: CLIENTS, operations: KEYS, run });
  const p50 = await runRounds(rounds, async (samples) => {
    const quiet = await stream(GETS_PER_SECOND, get);
    const [busy, written] = await Promise.all([stream(GETS_PER_SECOND, get), stream(puts, put)]);
    samples.add('quiet', quiet.p50Ms);
    samples.add('busy', busy.p50Ms);
    print(
      `${name}: quiet GET ${latencyOf(quiet)}; beside puts ${latencyOf(busy)}; PUT ${latencyOf(written)}`,
    );
  });
  print(`${name}: median GET beside ${puts} puts a second, to a quiet one: ${p50.ratio('busy', 'quiet')}`);
}

function latencyOf({ p50Ms, p99Ms }: PhaseResult): string {
  return `p50 ${p50Ms.toFixed(2)} p99 ${p99Ms.toFixed(1)} ms`;
}

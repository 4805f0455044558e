import { execFileSync } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { join } from 'node:path';
import { Command } from 'commander';
import { BenchCluster } from './runner/cluster.ts';
import { scratchFolder } from './runner/filled-store.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { measureAll, measureAndPrint, type PhaseResult } from './runner/load.ts';
import { print } from './runner/report.ts';
import { inTurn, runRounds, type Samples } from './runner/rounds.ts';

type Options = Record<'delayMs' | 'puts' | 'seconds' | 'rounds', number> & { against?: string };

const CLIENTS = 32;
const KEYS = 2_000;
const GETS_PER_SECOND = 200;
const LONE = 'median latency of a lone put, in ms';
const BUSY = `CPU of a put with ${CLIENTS} clients, in µs`;

const SLOW_SYNCS = `
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int file) { usleep(DELAY_US); return syscall(SYS_fsync, file); }
int fdatasync(int file) { usleep(DELAY_US); return syscall(SYS_fdatasync, file); }
`;

/**
 * What it costs when every sync of the servers takes longer: the latency of a GET beside a stream of puts, as a ratio to
 * its latency in a quiet cluster, and the latency and CPU of a put. It needs Linux and a C compiler.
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
    await using running = new AsyncDisposableStack();
    const clusters = new Map<string, BenchCluster>();
    for (const { name, root } of checkoutsOf(options)) {
      const env = { LD_PRELOAD: library };
      clusters.set(name, running.use(await BenchCluster.start(2 * CLIENTS, { root, env })));
    }
    for (const [name, cluster] of clusters) await compare(name, cluster, options);
    await measurePuts([...clusters], options);
  });

/** The checkouts take turns. The first round is dropped. */
async function measurePuts(
  clusters: readonly (readonly [string, BenchCluster])[],
  { seconds, rounds }: Options,
): Promise<void> {
  const play = async (samples: Samples, round: number) => {
    for (const [name, cluster] of inTurn(round, clusters)) {
      const run = (client: number) => cluster.put(client, randomInt(KEYS), randomBytes(256));
      const phase = { operations: Number.POSITIVE_INFINITY, msMax: 1_000 * seconds, run };
      const lone = await measureAndPrint(`${name} lone put`, cluster.servers, { ...phase, clients: 1 });
      const busy = await measureAndPrint(`${name} put`, cluster.servers, { ...phase, clients: CLIENTS });
      samples.add(`${name} ${LONE}`, lone.p50Ms);
      samples.add(`${name} ${BUSY}`, busy.serverCpuUs);
    }
  };
  const samples = await runRounds(rounds, play, 1);
  for (const figure of [LONE, BUSY]) {
    const ratio =
      clusters.length > 1 ? `, to the other: ${samples.ratio(`circlet ${figure}`, `other ${figure}`)}` : '';
    print(`${figure}: ${samples.spread(`circlet ${figure}`, 1)}${ratio}`);
  }
}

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

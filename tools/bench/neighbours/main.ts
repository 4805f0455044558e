import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { Argument, Command } from 'commander';
import { BenchCluster } from '../runner/cluster.ts';
import { aboveZero, againstOption, checkoutsOf, positive } from '../runner/flags.ts';
import { sendUntil } from '../runner/load.ts';
import { tablePrinter } from '../runner/report.ts';
import { inTurn, runRounds, Samples } from '../runner/rounds.ts';
import { median, quantile } from '../runner/statistics.ts';
import type { FloodOrder, FloodResult } from './flood-thread.ts';
import { FLOODS, newKey, VALUE } from './floods.ts';

interface Options {
  readonly seconds: number;
  readonly rounds: number;
  readonly coordinators: number;
  readonly throughOne?: true;
  readonly alone?: true;
  readonly against?: string;
}

interface Side {
  readonly name: string;
  readonly cluster: BenchCluster;
  /** The coordinators that the flood uses. */
  readonly urls: readonly string[];
}

interface Quiet {
  readonly failed: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
}

const QUIET_GAP_MS = 50;
/** The quiet application counts only after this part of the flood, when that has reached its full rate. */
const RAMP = 1 / 6;
/** Long enough for a coordinator to forget the previous flood. */
const FORGET_MS = 5_000;

/** What a busy application does to a quiet one, which sends 20 requests a second to its own bucket, without retries. */
export const preset = new Command('neighbours')
  .addArgument(new Argument('[floods...]', 'floods to run').choices(Object.keys(FLOODS)))
  .option('--seconds <n>', 'length of each flood', aboveZero, 12)
  .option('--rounds <n>', 'rounds, of which it prints the medians, and the most failures', positive, 3)
  .option('--coordinators <n>', 'coordinators, over which both applications spread', positive, 1)
  .option('--through-one', 'the flood uses only the first coordinator')
  .option('--alone', 'also run each flood without the quiet application')
  .addOption(againstOption)
  .action(
    async (names: readonly string[], options: Options) => void (await measureNeighbours(names, options)),
  );

/** Runs the named floods, or all. Each figure is under the names of its flood and its checkout. */
export async function measureNeighbours(names: readonly string[], options: Options): Promise<Samples> {
  const all = new Samples();
  const { seconds, coordinators } = options;
  await using clusters = new AsyncDisposableStack();
  const sides: Side[] = [];
  for (const { name, root } of checkoutsOf(options)) {
    const cluster = clusters.use(await BenchCluster.start(128, { root, coordinators }));
    const urls = cluster.local.urls.slice(0, options.throughOne ? 1 : undefined);
    await flood({ name: 'puts', urls: cluster.local.urls, seconds: seconds / 3 });
    await cluster.untilIdle();
    await quietFor(cluster, seconds / 2);
    sides.push({ name, cluster, urls });
  }
  const printRow = tablePrinter(22);
  for (const name of Object.keys(FLOODS).filter((each) => names.length === 0 || names.includes(each))) {
    const results = await runRounds(options.rounds, async (samples, round) => {
      for (const side of inTurn(round, sides))
        for (const [figure, value] of Object.entries(await measure(side, name, options)))
          samples.add(`${side.name} ${figure}`, value);
    });
    all.include(results, `${name} `);
    for (const side of sides) {
      const of = (figure: string): number => results.median(`${side.name} ${figure}`);
      const most = (figure: string): number => Math.max(...(results.get(`${side.name} ${figure}`) ?? []));
      printRow({
        flood: sides.length > 1 ? `${name}, ${side.name}` : name,
        ...(options.alone && { 'alone/s': of('alone') }),
        'busy/s': of('perSecond'),
        'busy errors': most('errors'),
        'quiet failed': most('failed'),
        'p50, ms': of('p50Ms').toFixed(1),
        'to idle': of('toIdle').toFixed(1),
        'p95, ms': of('p95Ms'),
      });
    }
  }
  return all;
}

async function measure(
  { cluster, urls }: Side,
  name: string,
  options: Options,
): Promise<Record<string, number>> {
  const { seconds } = options;
  const order = { name, urls, seconds };
  const alone = options.alone && (await setTimeout(FORGET_MS).then(() => flood(order)));
  await cluster.untilIdle();
  const idle = await quietFor(cluster, seconds / 4);
  const [busy, quiet] = await Promise.all([
    flood(order),
    setTimeout(1_000 * RAMP * seconds).then(() => quietFor(cluster, (1 - RAMP) * seconds)),
  ]);
  await cluster.untilIdle();
  return {
    ...busy,
    ...quiet,
    alone: alone?.perSecond ?? 0,
    idleMs: idle.p50Ms,
    toIdle: quiet.p50Ms / idle.p50Ms,
  };
}

async function flood(workerData: FloodOrder): Promise<FloodResult> {
  const [result] = await once(
    new Worker(new URL('flood-thread.ts', import.meta.url), { workerData }),
    'message',
  );
  return result as FloodResult;
}

/** Puts and gets new keys, ordinary and atomic ones in turn. */
async function quietFor({ http }: BenchCluster, seconds: number): Promise<Quiet> {
  const durations: number[] = [];
  let sent = 0;
  const send = async (): Promise<void> => {
    const n = sent++;
    const path = `/v1/${n % 4 < 2 ? 'kv' : 'atomic'}/quiet/${newKey()}`;
    const sentMs = performance.now();
    const { status } = await (n % 2 === 0
      ? http.request(n, 'PUT', path, VALUE)
      : http.request(n, 'GET', path));
    if (status === 204 || status === 404) durations.push(performance.now() - sentMs);
  };
  await sendUntil(setTimeout(1_000 * seconds), () => QUIET_GAP_MS, send);
  return { failed: sent - durations.length, p50Ms: median(durations), p95Ms: quantile(durations, 0.95) };
}

import { Command, Option } from 'commander';
import { BenchCluster } from './runner/cluster.ts';
import { startCollector } from './runner/collector.ts';
import { type Feature, settingsWith } from './runner/features.ts';
import { aboveZero, againstOption, positive } from './runner/flags.ts';
import { measureAll } from './runner/load.ts';
import { print, printTable, type Row } from './runner/report.ts';

type Options = Record<'clients' | 'rounds' | 'comparisons', number> & { against?: string; production?: true };

interface Setup {
  readonly name: string;
  /** The share of requests that are traced. */
  readonly ratio: number;
  /** Turns off the traces of failed and slow requests, and with them the trace buffer of every request. */
  readonly isSampledOnly?: true;
  readonly security?: readonly Exclude<Feature, 'traces'>[];
  readonly root?: string | undefined;
}

const OFF: Setup = { name: 'off', ratio: 0 };
const ONE_PERCENT: Setup = { name: '1 %', ratio: 0.01 };
const SAMPLED_ONLY: Setup = { name: '1 %, no failure traces', ratio: 0.01, isSampledOnly: true };
const PRODUCTION: readonly Setup[] = [
  { name: 'TLS', ratio: 0, security: ['tls'] },
  { name: 'a token', ratio: 0, security: ['token'] },
  { name: '1 % traced', ratio: 0.01 },
  { name: 'all three', ratio: 0.01, security: ['tls', 'token'] },
];
const ROUND_OPERATIONS = 1_000;
const KEYS = 5_000;
const VALUE = Buffer.alloc(256, 'v');

/**
 * The overhead of tracing, TLS and tokens, as a ratio of server CPU per operation. Two clusters alternate in short
 * rounds, so that other load on the machine affects both equally. CPU time between a cluster's rounds counts too,
 * because spans are exported then. The cluster that starts first tends to use a few per cent more, so each
 * comparison runs in both orders, with new clusters.
 */
export const preset = new Command('telemetry')
  .option('--clients <n>', 'callers in the closed loop', aboveZero, 32)
  .option(
    '--rounds <n>',
    'rounds of 1,000 operations per cluster, after as many warm-up rounds',
    aboveZero,
    150,
  )
  .option('--comparisons <n>', 'how many of the comparisons to run, from the first', positive, 4)
  .addOption(againstOption)
  .addOption(
    new Option('--production', 'measure TLS, a token, 1 % of traces and all three instead').conflicts(
      'against',
    ),
  )
  .action(async ({ clients, rounds, comparisons, against, production }: Options) => {
    const compare = async (times: number, setup: Setup, base = OFF): Promise<Row> => {
      const [offFirst = 0, second = 0] = await costsUs([base, setup], times, clients);
      const [first = 0, offSecond = 0] = await costsUs([setup, base], times, clients);
      const [a, b] = [second / offFirst, first / offSecond];
      const ratio = Math.sqrt(a * b).toFixed(3);
      return {
        [production ? 'feature' : 'traces']: setup.name,
        baseline: base.name,
        ratio,
        'started second': a.toFixed(3),
        'started first': b.toFixed(3),
      };
    };
    // The 1 % case needs the most rounds: its tracing code takes longer to be optimised, and its small overhead
    // longer to measure.
    const few = Math.ceil(rounds / 4);
    const ofTraces: Parameters<typeof compare>[] = [
      [rounds, ONE_PERCENT, SAMPLED_ONLY],
      [rounds, ONE_PERCENT],
      [few, { name: '100 %', ratio: 1 }],
      [few, { name: against === undefined ? 'off again' : 'against', ratio: 0, root: against }],
    ];
    const all: typeof ofTraces = production ? PRODUCTION.map((setup) => [rounds, setup]) : ofTraces;
    const rows: Row[] = [];
    for (const comparison of all.slice(0, comparisons)) rows.push(await compare(...comparison));
    printTable('Server CPU per operation (half puts, half gets), as a ratio to the baseline', rows);
  });

/** Returns each setup's server CPU per operation, measured after the same number of warm-up rounds. */
async function costsUs(
  setups: readonly Setup[],
  rounds: number,
  clients: number,
): Promise<readonly number[]> {
  await using running = new AsyncDisposableStack();
  const collector = await startCollector(running);
  const clusters: BenchCluster[] = [];
  for (const { ratio, root, isSampledOnly, security = [] } of setups) {
    const env =
      ratio === 0
        ? { OTEL_SDK_DISABLED: 'true' }
        : { ...collector.envOf(ratio), ...(isSampledOnly && { CIRCLET_TRACE_FAILURES_PER_SECOND: '0' }) };
    const cluster = running.use(await BenchCluster.start(clients, { root }));
    // Certificates and tokens go into the cluster's folder, which exists only now.
    const settings = settingsWith(security, cluster.local.layout.shape.dataDir, collector);
    await cluster.restart(clients, { ...settings, env: { ...settings.env, ...env } });
    clusters.push(cluster);
  }
  await alternate('warming up', clusters, rounds, clients);
  collector.traces = 0;
  const [before, beganMs] = [clusters.map(({ cpuUs }) => cpuUs), performance.now()];
  await alternate('measuring', clusters, rounds, clients);
  const operations = rounds * ROUND_OPERATIONS;
  const used = clusters.map(({ cpuUs }, i) => (cpuUs - (before[i] ?? 0)) / operations);
  const costs = setups.map(({ name }, i) => `${name} ${used[i]?.toFixed(0)} µs`).join(', ');
  const perSecond = Math.round((1000 * operations) / (performance.now() - beganMs));
  const share = ((100 * collector.traces) / operations).toFixed(1);
  print(`  ${costs}; ${perSecond} operations a second each, traces of ${share} % arrived`);
  return used;
}

async function alternate(
  label: string,
  clusters: readonly BenchCluster[],
  rounds: number,
  clients: number,
): Promise<void> {
  const pairs = ROUND_OPERATIONS / 2;
  for (let round = 0; round < rounds; round++) {
    if (round % 25 === 0) print(`${label}: round ${round + 1} of ${rounds}`);
    // The order is fixed: a cluster that ran twice in a row would find the CPU caches warm.
    for (const cluster of clusters) {
      const run = async (client: number, n: number) => {
        const key = (round * pairs + n) % KEYS;
        await cluster.put(client, key, VALUE);
        await cluster.get(client, key);
      };
      await measureAll({ clients, operations: pairs, run });
    }
  }
}

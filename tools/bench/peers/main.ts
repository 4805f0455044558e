import { Command, Option } from 'commander';
import { cpuUs, peakMiB } from '../runner/cpu.ts';
import { positive } from '../runner/flags.ts';
import { measureAndPrint, type Phase, type PhaseResult } from '../runner/load.ts';
import { print, printTable, type Row } from '../runner/report.ts';
import { inTurn, runRounds, Samples } from '../runner/rounds.ts';
import { measureOnVolumes, VOLUME_NAMES, type VolumeOptions, withVolumeOptions } from '../volume/main.ts';
import { atomicLoadsOf, atomicWorkloadsOf } from './atomic-workloads.ts';
import { BUSY_REBUILD_ROW, busyRebuild, REBUILD_ROWS, rebuild } from './rebuild.ts';
import { storesOf, withStoreOptions } from './stores.ts';
import type { Target, WatchTarget } from './target.ts';
import { untilCompiled, untilSteady } from './warm-up.ts';
import { watchWorkloadsOf } from './watch-workloads.ts';
import { loadsOf, type Sizes, smallLoadOf, type Workload, workloadsOf } from './workloads.ts';

type Options = Sizes & VolumeOptions;
type Stores = ReturnType<typeof storesOf>;
type Rounds = Sizes & Pick<Options, 'rounds'>;

/** The rows to print, and the figures of each round under the names of their store and workload. */
interface Results {
  readonly rows: readonly Row[];
  readonly samples: Samples;
}

/** Atomic keys are loaded only after the rounds on plain keys, which thus compare stores of equal size. */
const STAGES = [
  { keys: 'keys', loadsOf, workloadsOf },
  { keys: 'atomic keys', loadsOf: atomicLoadsOf, workloadsOf: atomicWorkloadsOf },
];
const ANY_SIZES: Sizes = { clients: 1, keys: 1, operations: 1, valueBytes: 1 };
const NAMES = STAGES.flatMap((stage) => stage.workloadsOf(ANY_SIZES).map(({ name }) => name));
const WATCH_NAMES = watchWorkloadsOf(ANY_SIZES).map(({ name }) => name);
const CPU_NAMES = [...NAMES, ...WATCH_NAMES, 'rebuild', 'busy-rebuild'];

/**
 * Server CPU per operation of Circlet, beside etcd and another checkout. The stores take turns in each
 * round. Compare only ratios within one run: absolute figures vary fourfold between machines.
 */
export const preset = withVolumeOptions(withStoreOptions(new Command('peers')))
  .option('--clients <n>', 'callers in the closed loop', positive, 64)
  .option('--keys <n>', 'keys that are loaded first', positive, 100_000)
  .option('--operations <n>', 'operations per phase; slower workloads run a share', positive, 30_000)
  .option('--value-bytes <n>', 'size of a value', positive, 256)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .addOption(
    new Option('--only <names...>', 'workloads to run').choices([
      ...new Set([...CPU_NAMES, ...VOLUME_NAMES]),
    ]),
  )
  .action(async (options: Options, command: Command) => {
    const { volume, only } = options;
    const misplaced = only?.find((name) => !(volume === undefined ? CPU_NAMES : VOLUME_NAMES).includes(name));
    if (misplaced)
      command.error(`error: the workload ${misplaced} runs only ${volume ? 'without' : 'with'} --volume`);
    if (volume !== undefined) {
      await measureOnVolumes(volume, options);
      return;
    }
    const stores = storesOf(options, options.clients, 'load');
    const isChosen = (name: string) => options.only?.includes(name) ?? true;
    const costs = [
      ...(NAMES.some(isChosen) ? (await measureRequests(stores, isChosen, options)).rows : []),
      ...(['rebuild', 'busy-rebuild'].some(isChosen) ? await measureRebuilds(stores, isChosen, options) : []),
    ];
    const watches = WATCH_NAMES.some(isChosen) ? (await measureWatches(stores, isChosen, options)).rows : [];
    if (costs.length > 0)
      printTable(
        'Server CPU per operation, latency or rate: the median of the rounds, and the median ratio within a round.\n' +
          'Trust a difference only if its interval excludes 1.00 with at least 90 % confidence, which takes five rounds.',
        costs,
      );
    if (watches.length > 0)
      printTable(
        'Watches and locks: the median of the rounds. A time is negative if the event came before the acknowledgement.',
        watches,
      );
  });

async function startAll(stores: Stores, running: AsyncDisposableStack): Promise<readonly Target[]> {
  const targets: Target[] = [];
  for (const start of stores) targets.push(running.use(await start()));
  return targets;
}

export async function measureRequests(
  stores: Stores,
  isChosen: (name: string) => boolean,
  options: Rounds,
): Promise<Results> {
  await using running = new AsyncDisposableStack();
  const targets = await startAll(stores, running);
  const [rows, samples]: [Row[], Samples] = [[], new Samples()];
  for (const stage of STAGES) {
    const workloads = stage.workloadsOf(options).filter(({ name }) => isChosen(name));
    if (workloads.length === 0) continue;
    print(`loading ${options.keys} ${stage.keys} of ${options.valueBytes} bytes`);
    for (const target of targets)
      for (const load of stage.loadsOf(options, target))
        samples.add(
          `${target.name} ${load.name}`,
          (await measureWithCompaction(target, load.name, load)).serverCpuUs,
        );
    for (const target of targets) await warmUp(target, workloads);
    samples.include(await compete(targets, workloads, options.rounds));
    rows.push(...workloads.map((workload) => summaryOf(workload, targets, samples)));
  }
  for (const [role, pids] of targets.flatMap(({ servers }) => Object.entries(servers)))
    print(`${role}: peak ${Math.max(...pids.map(peakMiB)).toFixed(0)} MiB`);
  return { rows, samples };
}

/** Uses new stores, so that each holds the same keys and nothing else. */
async function measureRebuilds(
  stores: Stores,
  isChosen: (name: string) => boolean,
  options: Options,
): Promise<readonly Row[]> {
  await using running = new AsyncDisposableStack();
  const targets = await startAll(stores, running);
  print(`loading ${options.keys} keys of ${options.valueBytes} bytes into new stores`);
  for (const target of targets)
    await measureAndPrint(`${target.name} load`, target.servers, smallLoadOf(options, target));
  const samples = await runRounds(options.rounds, async (figures, round) => {
    for (const target of inTurn(round, targets)) {
      await target.compact?.();
      if (isChosen('rebuild')) await rebuild(target, options.keys, figures);
      if (isChosen('busy-rebuild')) await busyRebuild(target, options, figures);
    }
  });
  const rows = [
    ...(isChosen('rebuild') ? REBUILD_ROWS : []),
    ...(isChosen('busy-rebuild') ? [BUSY_REBUILD_ROW] : []),
  ];
  return rows.map((row) => summaryOf(row, targets, samples));
}

/** Uses new stores, and drops a first round in which Circlet's code is compiled. */
async function measureWatches(
  stores: Stores,
  isChosen: (name: string) => boolean,
  options: Rounds,
): Promise<Results> {
  await using running = new AsyncDisposableStack();
  const targets = (await startAll(stores, running)).filter(({ watches }) => watches !== undefined);
  const titles = new Set<string>();
  const play = async (figures: Samples, round: number) => {
    print(round < 0 ? 'warming up watches and locks' : `round ${round + 1} of ${options.rounds}`);
    for (const workload of watchWorkloadsOf(options).filter(({ name }) => isChosen(name)))
      for (const target of inTurn(round, targets))
        for (const [title, figure] of Object.entries(
          await workload.run(target, target.watches as WatchTarget),
        )) {
          print(`${target.name.padEnd(8)} ${title}: ${figure.toFixed(2)}`);
          titles.add(title);
          figures.add(`${target.name} ${title}`, figure);
        }
  };
  const samples = await runRounds(options.rounds, play, 1);
  const rows = [...titles].map((title) => {
    const cell = (name: string) =>
      samples.has(`${name} ${title}`) ? samples.median(`${name} ${title}`).toFixed(2) : '';
    const isPositive = (name: string) => samples.get(`${name} ${title}`)?.every((figure) => figure > 0);
    const ratio = (name: string) =>
      isPositive('circlet') && isPositive(name) ? samples.ratio(`circlet ${title}`, `${name} ${title}`) : '';
    const peers = targets.slice(1).flatMap(({ name }) => [
      [name, cell(name)],
      [`ratio to ${name}`, ratio(name)],
    ]);
    return { figure: title, circlet: cell('circlet'), ...Object.fromEntries(peers) };
  });
  return { rows, samples };
}

function warmUp(target: Target, workloads: readonly Workload[]): Promise<void> {
  const pass = async () => {
    for (const workload of workloads) {
      const phase = workload.phaseOf(target);
      if (phase !== undefined) await measureWithCompaction(target, 'warm-up', phase);
    }
  };
  return target.cluster === undefined ? untilCompiled(target, pass) : untilSteady(target, pass);
}

/** The CPU time includes the compaction of what the phase has written. */
export async function measureWithCompaction(
  target: Target,
  name: string,
  phase: Phase,
): Promise<PhaseResult> {
  const result = await measureAndPrint(`${target.name} ${name}`, target.servers, phase);
  const pids = Object.values(target.servers).flat();
  const beforeUs = cpuUs(pids);
  await target.compact?.();
  return { ...result, serverCpuUs: result.serverCpuUs + (cpuUs(pids) - beforeUs) / result.done };
}

function compete(
  targets: readonly Target[],
  workloads: readonly Workload[],
  rounds: number,
): Promise<Samples> {
  return runRounds(rounds, async (samples, round) => {
    print(`round ${round + 1} of ${rounds}`);
    for (const workload of workloads)
      for (const target of inTurn(round, targets)) {
        const phase = workload.phaseOf(target);
        const name = `${target.name} ${workload.name}`;
        if (phase === undefined) continue;
        const result = await measureWithCompaction(target, workload.name, phase);
        samples.add(name, result[workload.metric]);
        const { perSecond: rate, p50Ms: p50, p99Ms: p99, idleShare: idle } = result;
        for (const [figure, value] of Object.entries({ rate, p50, p99, idle }))
          samples.add(`${name}, ${figure}`, value);
        for (const [role, us] of Object.entries(result.cpuUsByRole))
          samples.add(`${name}, CPU of ${role}`, us);
      }
  });
}

function summaryOf(
  { name, title, metric, comparedWith }: Omit<Workload, 'phaseOf'>,
  targets: readonly Target[],
  samples: Samples,
): Row {
  const own = `circlet ${name}`;
  const ratios = targets.slice(1).map((peer) => {
    const theirs = [name, comparedWith]
      .map((each) => `${peer.name} ${each}`)
      .find((each) => samples.has(each));
    return [`ratio to ${peer.name}`, theirs === undefined ? '' : samples.ratio(own, theirs)] as const;
  });
  const unit = { serverCpuUs: 'µs', p50Ms: 'ms', perSecond: '/s' }[metric];
  const circlet = `${samples.median(own).toFixed(metric === 'p50Ms' ? 2 : 0)} ${unit}`;
  return { workload: title, circlet, ...Object.fromEntries(ratios) };
}

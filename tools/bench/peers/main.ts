import { Command, Option } from 'commander';
import { findProgram } from '../../scripts/ensure-programs.ts';
import { BenchCluster } from '../runner/cluster.ts';
import { peakMiB } from '../runner/cpu.ts';
import { againstOption, checkoutsOf, positive } from '../runner/flags.ts';
import { measureAndPrint } from '../runner/load.ts';
import { print, printTable, type Row } from '../runner/report.ts';
import { inTurn, runRounds, type Samples } from '../runner/rounds.ts';
import { atomicLoadsOf, atomicWorkloadsOf } from './atomic-workloads.ts';
import { circletTarget } from './circlet.ts';
import { startEtcd } from './etcd.ts';
import type { Target } from './target.ts';
import { loadsOf, type Sizes, type Workload, workloadsOf } from './workloads.ts';

type Options = Sizes & { rounds: number; only?: string[]; against?: string; etcd: boolean };

/** Atomic keys are loaded only after the rounds on plain keys, which thus compare stores of equal size. */
const STAGES = [
  { keys: 'keys', loadsOf, workloadsOf },
  { keys: 'atomic keys', loadsOf: atomicLoadsOf, workloadsOf: atomicWorkloadsOf },
];
const ANY_SIZES: Sizes = { clients: 1, keys: 1, operations: 1, valueBytes: 1 };
const NAMES = STAGES.flatMap((stage) => stage.workloadsOf(ANY_SIZES).map(({ name }) => name));

/**
 * Server CPU per operation of Circlet, beside etcd and beside another checkout. The stores take turns in each
 * round. Compare only ratios within one run: absolute figures vary threefold between machines.
 */
export const preset = new Command('bench')
  .option('--clients <n>', 'callers in the closed loop', positive, 64)
  .option('--keys <n>', 'keys that are loaded first', positive, 100_000)
  .option('--operations <n>', 'operations per phase; slower workloads run a share', positive, 30_000)
  .option('--value-bytes <n>', 'size of a value', positive, 256)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .addOption(new Option('--only <names...>', 'workloads to run').choices(NAMES))
  .addOption(againstOption)
  .option('--no-etcd', 'leave out etcd')
  .action(async (options: Options) => {
    await using running = new AsyncDisposableStack();
    const targets: Target[] = [];
    for (const { name, root } of checkoutsOf(options))
      targets.push(
        await circletTarget(name, running.use(await BenchCluster.start(options.clients, { root }))),
      );
    const etcd = options.etcd ? findProgram('etcd') : undefined;
    if (etcd !== undefined) targets.push(running.use(await startEtcd(etcd)));
    else if (options.etcd) print('etcd is not installed (Debian: etcd-server), so it is left out.');

    const summary: Row[] = [];
    for (const stage of STAGES) {
      const workloads = stage.workloadsOf(options).filter(({ name }) => options.only?.includes(name) ?? true);
      if (workloads.length === 0) continue;
      print(`loading ${options.keys} ${stage.keys} of ${options.valueBytes} bytes`);
      for (const target of targets)
        for (const load of stage.loadsOf(options, target))
          await measureAndPrint(`${target.name} ${load.name}`, target.servers, load);
      const samples = await compete(targets, workloads, options.rounds);
      summary.push(...workloads.map((workload) => summaryOf(workload, targets, samples)));
    }
    printTable(
      'Server CPU per operation, latency or rate: the median of the rounds, and the median ratio within a round.\n' +
        'Trust a difference only if its interval excludes 1.00 with at least 90 % confidence, which takes five rounds.',
      summary,
    );
    for (const [role, pids] of Object.entries(targets[0]?.servers ?? {}))
      print(`${role}: peak ${Math.max(...pids.map(peakMiB)).toFixed(0)} MiB`);
  });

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
        if (phase !== undefined)
          samples.add(name, (await measureAndPrint(name, target.servers, phase))[workload.metric]);
      }
  });
}

function summaryOf(
  { name, title, metric, comparedWith }: Workload,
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

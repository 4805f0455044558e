import { Command, Option } from 'commander';
import { againstOption } from './checkout.ts';
import { findProgram } from '../scripts/ensure-programs.ts';
import { peakMiB } from './cpu.ts';
import { measure, type Phase, type PhaseResult } from './load.ts';
import { median, positive } from './numbers.ts';
import { atomicLoadsOf, atomicWorkloadsOf } from './peers/atomic-workloads.ts';
import { startCirclet } from './peers/circlet.ts';
import { startEtcd } from './peers/etcd.ts';
import type { Target } from './peers/target.ts';
import { loadsOf, type Sizes, type Workload, workloadsOf } from './peers/workloads.ts';

const ANY_SIZES: Sizes = { clients: 1, keys: 1, operations: 1, valueBytes: 1 };
const NAMES = [...workloadsOf(ANY_SIZES), ...atomicWorkloadsOf(ANY_SIZES)].map(({ name }) => name);

/**
 * `npm run bench`: server CPU per operation of Circlet, beside etcd and beside another checkout. The stores take
 * turns in each round. Compare only ratios within one run: absolute figures vary threefold between machines.
 */
const command = new Command('bench')
  .option('--clients <n>', 'callers in the closed loop', positive, 64)
  .option('--keys <n>', 'keys that are loaded first', positive, 100_000)
  .option('--operations <n>', 'operations per phase; slower workloads run a share', positive, 30_000)
  .option('--value-bytes <n>', 'size of a value', positive, 256)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .addOption(new Option('--only <names...>', 'workloads to run').choices(NAMES))
  .addOption(againstOption)
  .option('--no-etcd', 'leave out etcd')
  .parse();
const options = command.opts<Sizes & { rounds: number; only?: string[]; against?: string; etcd: boolean }>();

/** Atomic keys are loaded only after the rounds on plain keys, which thus compare stores of equal size. */
const stages = [
  { keys: 'keys', loadsOf, workloads: workloadsOf(options) },
  { keys: 'atomic keys', loadsOf: atomicLoadsOf, workloads: atomicWorkloadsOf(options) },
];
const isChosen = ({ name }: Workload) => options.only?.includes(name) ?? true;

const print = (line: string) => process.stdout.write(`${line}\n`);
const results = new Map<string, PhaseResult[]>();
const targets: Target[] = [];
try {
  const circlet = await startCirclet('circlet', options.clients);
  targets.push(circlet);
  if (options.against !== undefined)
    targets.push(await startCirclet('other', options.clients, options.against));
  const etcd = options.etcd ? findProgram('etcd') : undefined;
  if (etcd !== undefined) targets.push(await startEtcd(etcd));
  else if (options.etcd) print('etcd is not installed (Debian: etcd-server), so it is left out.');

  for (const stage of stages) {
    const workloads = stage.workloads.filter(isChosen);
    if (workloads.length === 0) continue;
    print(`loading ${options.keys} ${stage.keys} of ${options.valueBytes} bytes`);
    for (const target of targets) for (const load of stage.loadsOf(options, target)) await run(target, load);
    await runRounds(workloads);
  }
  print(
    '\nServer CPU per operation, latency or rate: the median of the rounds, and the median ratio within a round.',
  );
  for (const workload of stages.flatMap(({ workloads }) => workloads).filter(isChosen))
    print(summaryOf(workload, circlet));
  for (const [role, pids] of Object.entries(circlet.servers))
    print(`${role}: peak ${Math.max(...pids.map(peakMiB)).toFixed(0)} MiB`);
} finally {
  for (const target of targets) await target.stop();
}

async function runRounds(workloads: readonly Workload[]): Promise<void> {
  for (let round = 1; round <= options.rounds; round++) {
    print(`round ${round} of ${options.rounds}`);
    for (const workload of workloads) {
      for (const target of round % 2 === 1 ? targets : targets.toReversed()) {
        const phase = workload.phaseOf(target);
        if (phase !== undefined) await run(target, { ...phase, name: workload.name });
      }
    }
  }
}

async function run(target: Target, phase: Omit<Phase, 'servers'>): Promise<void> {
  const result = await measure({ ...phase, servers: target.servers });
  const key = `${target.name} ${phase.name}`;
  results.set(key, [...(results.get(key) ?? []), result]);
  const { serverCpuUs, perSecond, p50Ms, p99Ms, p999Ms, flushesPerOperation, errors, cpuUsByRole } = result;
  const cells = [
    key.padEnd(19),
    `${serverCpuUs.toFixed(0).padStart(5)} µs CPU`,
    `${perSecond.toFixed(0).padStart(6)}/s`,
    `p50 ${p50Ms.toFixed(1)} p99 ${p99Ms.toFixed(1)} p99.9 ${p999Ms.toFixed(1)} ms`,
    `${flushesPerOperation.toFixed(2)} flushes`,
    `${errors} errors`,
    ...Object.entries(cpuUsByRole).map(([role, us]) => `${role} ${us.toFixed(0)}`),
  ];
  print(cells.join('  '));
  if (errors > 0) process.exitCode = 1;
}

function summaryOf({ name, title, metric, comparedWith = name }: Workload, circlet: Target): string {
  const figures = (key: string) => results.get(key)?.map((result) => result[metric]);
  const own = figures(`${circlet.name} ${name}`) ?? [];
  const ratios = targets.slice(1).flatMap((target) => {
    const theirs = figures(`${target.name} ${name}`) ?? figures(`${target.name} ${comparedWith}`);
    if (theirs === undefined) return [];
    return `${median(own.map((figure, round) => figure / (theirs[round] ?? Number.NaN))).toFixed(2)} of ${target.name}`;
  });
  const unit = { serverCpuUs: 'µs', p50Ms: 'ms', perSecond: '/s' }[metric];
  const figure = `${median(own).toFixed(metric === 'p50Ms' ? 2 : 0)} ${unit}`;
  return [title.padEnd(30), figure.padStart(9), ...ratios].join('   ');
}

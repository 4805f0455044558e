import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { Command, Option } from 'commander';
import { aboveZero, positive } from '../runner/flags.ts';
import { measureAll, sendUntil } from '../runner/load.ts';
import { print, printTable, type Row, tablePrinter } from '../runner/report.ts';
import { Samples } from '../runner/rounds.ts';
import { outageOf, timelineOf } from './outage.ts';
import { type StoreOptions, storesOf, withStoreOptions } from './stores.ts';
import type { Target, Victim, Writer } from './target.ts';
import { untilCompiled } from './warm-up.ts';

type Options = StoreOptions &
  Record<'rate' | 'seconds' | 'warmUp' | 'rounds', number> & { fault?: Fault; process?: string };
type Fault = (typeof FAULTS)[number];
type Writers = readonly (readonly [client: string, write: Writer])[];
type Turn = ReturnType<typeof outageOf> & { readonly name: string; readonly timeline: readonly number[] };

const FAULTS = ['frozen', 'killed'] as const;
const VALUE = randomBytes(256);
const LEAD_IN_MS = 2_000;
const RETRY_MS = 50;
/** A fault ends after this long even if writes still wait. */
const FAULT_MS_MAX = 60_000;

let lastKey = 0;

/**
 * How long writes stop when one process is frozen or killed. The stores run one after the other, and Circlet has
 * two coordinators and three NATS servers. Clients choose their servers, so each of its processes takes a turn in a round.
 */
export const preset = withStoreOptions(new Command('gap'))
  .option('--rate <n>', 'writes per second of each client', aboveZero, 100)
  .option('--seconds <n>', 'a fault lasts until the writes of this long are acknowledged', aboveZero, 5)
  .option('--warm-up <n>', 'writes of each client before the first fault', positive, 5_000)
  .option('--rounds <n>', 'repetitions of all faults', aboveZero, 3)
  .option('--zones <n>', "spread Circlet's processes over this many zones", aboveZero)
  .addOption(new Option('--fault <fault>', 'only this fault').choices(FAULTS))
  .option('--process <kind>', 'only processes of this kind, such as node or "NATS server"')
  .action(async (options: Options) => {
    const { gaps, slowest } = await measureGaps(options);
    if (gaps.size === 0) return;
    printTable(
      'The longest time without an acknowledged write, and the slowest write: the median and the range of the rounds.\n' +
        'A round counts with the worst process of each kind.',
      [...gaps.keys()].map((name) => ({
        fault: name,
        'gap, ms': gaps.spread(name).padStart(24),
        'slowest write, ms': slowest.spread(name).padStart(24),
      })),
    );
  });

/** Each name is a store, a kind of process, a fault and a client. Its timeline is that of the slowest write of all rounds. */
export async function measureGaps(
  options: Options,
): Promise<Record<'gaps' | 'slowest' | 'timelines', Samples>> {
  const printRow = tablePrinter(48);
  const [gaps, slowest, timelines] = [new Samples(), new Samples(), new Samples()];
  for (const start of storesOf(options, 1, 'faults')) {
    await using target = await start();
    const writers = Object.entries(target.writers());
    await untilCompiled(target, async () => {
      for (const [, write] of writers)
        await measureAll({ clients: 16, operations: options.warmUp, run: () => untilAcknowledged(write) });
    });
    // All freezes come first, because a kill leaves a process that is not warm.
    const faults = options.fault === undefined ? FAULTS : [options.fault];
    for (const fault of faults.flatMap((each) => Array.from({ length: options.rounds }, () => each))) {
      const turns = await disruptInTurn(target, fault, writers, options, printRow);
      for (const [name, ofKind] of Map.groupBy(turns, (turn) => turn.name)) {
        gaps.add(name, Math.max(...ofKind.map(({ gapMs }) => gapMs)));
        slowest.add(name, Math.max(...ofKind.map(({ slowestMs }) => slowestMs)));
        const worst = ofKind.find(({ slowestMs }) => slowestMs === Math.max(...(slowest.get(name) ?? [])));
        if (worst !== undefined) timelines.set(name, [...worst.timeline]);
      }
    }
  }
  return { gaps, slowest, timelines };
}

/** Gives each chosen process the fault, and returns what each client saw. */
async function disruptInTurn(
  target: Target,
  fault: Fault,
  writers: Writers,
  options: Options,
  printRow: (row: Row) => void,
): Promise<readonly Turn[]> {
  const victims = target.victims.filter(({ kind }) => kind === (options.process ?? kind));
  if (victims.length === 0) print(`${target.name} has no process of the kind "${options.process}".`);
  const turns: Turn[] = [];
  for (const { kind, choose } of victims) {
    await target.untilHealthy();
    await target.compact?.();
    // The process that the last fault restarted is still compiling, and catching up.
    await target.cluster?.untilIdle();
    const outages = await disrupt(await choose(), fault, writers, options);
    for (const { client, gapMs, slowestMs, timeline, errors } of outages) {
      const name = `${target.name} ${kind} ${fault}, ${client} client`;
      printRow({ fault: name, 'gap, ms': gapMs, 'slowest write, ms': slowestMs, errors });
      turns.push({ name, gapMs, slowestMs, timeline });
    }
  }
  return turns;
}

/** Writes new keys at a fixed rate through each client during one fault, and then repairs the fault. */
async function disrupt(victim: Victim, fault: Fault, writers: Writers, { rate, seconds }: Options) {
  const sent: Promise<unknown>[] = [];
  const beganMs = performance.now();
  const lasted = (async () => {
    await setTimeout(LEAD_IN_MS);
    const faultMs = performance.now() - beganMs;
    if (fault === 'killed') await victim.kill();
    else process.kill(victim.pid, 'SIGSTOP');
    await setTimeout(seconds * 1000);
    await Promise.race([Promise.allSettled(sent), setTimeout(FAULT_MS_MAX, undefined, { ref: false })]);
    return [faultMs, performance.now() - beganMs] as const;
  })();
  const repair = async () => {
    await lasted;
    if (fault === 'killed') await victim.restart();
    else process.kill(victim.pid, 'SIGCONT');
  };
  const outages = writers.map(async ([client, write]) => {
    let errors = 0;
    const send = () => {
      const acknowledged = untilAcknowledged(write, () => errors++);
      sent.push(acknowledged);
      return acknowledged;
    };
    const writes = await sendUntil(lasted, () => 1000 / rate, send);
    const [faultMs, healedMs] = await lasted;
    return { client, errors, timeline: timelineOf(writes, faultMs), ...outageOf(writes, faultMs, healedMs) };
  });
  return (await Promise.all([Promise.all(outages), repair()]))[0];
}

/** Repeats a write that the client gives up on, as an application would. */
async function untilAcknowledged(write: Writer, onError?: () => void): Promise<void> {
  const key = ++lastKey;
  for (const endMs = performance.now() + 2 * FAULT_MS_MAX; ; await setTimeout(RETRY_MS)) {
    try {
      return await write(key, VALUE);
    } catch (error) {
      if (performance.now() > endMs) throw error;
      onError?.();
    }
  }
}

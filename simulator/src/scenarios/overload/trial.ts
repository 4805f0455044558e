import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { Story } from '../story.ts';
import { Load, type Responses } from './load.ts';
import type { RequestKind } from './requests.ts';

/** A cluster, its load, and what disturbs them. */
export interface Trial {
  readonly seed: number;
  readonly kinds: readonly RequestKind[];
  readonly timeoutMs: number;
  readonly coordinators: number;
  readonly entriesPerSecond: number;
  readonly syncMs: number;
  /** How many times as long the commits of n1 take. */
  readonly slowness: number;
  /** The pods that stall. Without any, the calls of `seconds` arrive at once, beside the usual ones. */
  readonly stalled: readonly string[];
  readonly seconds: number;
  /** False for the two-phase commits of a larger cluster. */
  readonly commitsJointly?: boolean;
}

const RECOVERY_MS = 15_000;
const PERIOD_MS = 3_000;
const PEAK_CLIENTS = 32;
/** The longest of only a few requests says little about the next ones. */
const USUAL_REQUESTS = 300;
/** Computing takes no time in the simulator, so each mix has a request that the disks limit. */
const WRITES: readonly RequestKind[] = [
  'put',
  'set',
  'increment',
  'lock',
  'transfer',
  'order',
  'order',
  'order',
  'basket',
];
const OTHERS: readonly RequestKind[] = [
  ...WRITES,
  'get',
  'overwrite',
  'delete',
  'restock',
  'snapshot',
  'list',
];

export function drawTrial(seed: number): Trial {
  const random = new Prng(seed);
  const anyOf = <T>(all: readonly T[]): T => must(all[random.u32() % all.length], 'there is a choice');
  return {
    seed,
    kinds: [anyOf(WRITES), ...Array.from({ length: anyOf([0, 0, 1, 3]) }, () => anyOf(OTHERS))],
    timeoutMs: anyOf([500, 1_000, 2_000, 5_000, 5_000, 15_000]),
    coordinators: anyOf([1, 1, 2, 3]),
    entriesPerSecond: anyOf([150, 300, 500, 1_000]),
    syncMs: anyOf([1, 1, 4, 12]),
    slowness: anyOf([1, 1, 1.2, 3]),
    stalled: anyOf([[], [], [], ['p'], ['n2'], ['n2', 'n3'], ['n1', 'n2', 'n3']]),
    seconds: anyOf([2, 5, 10, 10]),
  };
}

export interface Recovery {
  readonly hasRecovered: boolean;
  /** The trial's timeout, or the longer one that these disks need. */
  readonly timeoutMs: number;
  /** The period before the disturbance, and those after it. */
  readonly periods: readonly Responses[];
}

/**
 * Disturbs a load of half the peak rate. The other half usually suffices for the calls that 10 s leave over. A user would not
 * choose a timeout that usual requests nearly use up, so it is at least twice the longest of them. That is settled
 * before the disturbance, and a trial is never repeated.
 */
export function runTrial(trial: Trial, withinMs = RECOVERY_MS): Recovery {
  const perSecond = peakRate(trial) / 2;
  const start = (timeoutMs: number): Load =>
    new Load(clusterOf(trial), trial.kinds, timeoutMs).arrive(perSecond);
  const usualMs = start(5_000).observe(Math.max(PERIOD_MS, (1_000 * USUAL_REQUESTS) / perSecond)).longestMs;
  const timeoutMs = Math.max(trial.timeoutMs, 2 * usualMs);
  const load = start(timeoutMs);
  const before = load.observe(PERIOD_MS);
  disturb(load, trial, perSecond);
  return { ...recoveryOf(load, before, withinMs), timeoutMs };
}

function disturb(load: Load, { stalled, seconds }: Trial, perSecond: number): void {
  const { world } = load.story;
  if (stalled.length === 0) {
    for (let i = 0; i < perSecond * seconds; i++) load.call();
    return;
  }
  for (const pod of stalled) world.freeze(pod);
  world.run(1_000 * seconds);
  for (const pod of stalled) world.thaw(pod);
}

function recoveryOf(load: Load, before: Responses, withinMs: number): Omit<Recovery, 'timeoutMs'> {
  const periods = [before];
  const isAsBefore = (period: Responses): boolean => isServed(period, 3 * before.medianMs + 50);
  for (let ms = 0; ms <= withinMs; ms += PERIOD_MS) {
    periods.push(load.observe(PERIOD_MS));
    // A single calm period may lie between two waves of retries.
    if (ms > 0 && periods.slice(-2).every(isAsBefore)) break;
  }
  return { hasRecovered: periods.slice(-1).every(isAsBefore), periods };
}

function peakRate(trial: Trial): number {
  const load = new Load(clusterOf(trial), trial.kinds, 5_000);
  for (let i = 0; i < PEAK_CLIENTS; i++) load.loop();
  return (1_000 * load.observe(PERIOD_MS).served) / PERIOD_MS;
}

function isServed({ failures, medianMs }: Responses, withinMs: number): boolean {
  return Object.keys(failures).length === 0 && medianMs <= withinMs;
}

function clusterOf({ seed, coordinators, entriesPerSecond, syncMs, slowness, commitsJointly }: Trial): Story {
  const commitMs = (node: string, entries: number): number =>
    entries === 0 ? 0 : (node === 'n1' ? slowness : 1) * (syncMs + (1_000 * entries) / entriesPerSecond);
  const story = new Story({ seed, storage: 3, coordinators, requestsMax: 2_000, commitMs, commitsJointly });
  story.settle();
  return story;
}

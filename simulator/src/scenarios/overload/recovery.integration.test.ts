import { furtherSeeds } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { drawTrial, runTrial, type Trial } from './trial.ts';

const BURST: Trial = {
  seed: 1,
  kinds: ['order'],
  timeoutMs: 1_000,
  coordinators: 1,
  entriesPerSecond: 150,
  syncMs: 1,
  slowness: 1,
  stalled: [],
  seconds: 10,
};

/** These are written out, so that they outlast a change to what the seeds draw. */
const HARD_TRIALS: Readonly<Record<string, Trial>> = {
  'orders with a short timeout': BURST,
  'orders through two coordinators': { ...BURST, timeoutMs: 5_000, coordinators: 2 },
  'transactions that share no key': { ...BURST, kinds: ['transfer'], coordinators: 2 },
  'two-phase commits that share no key': {
    ...BURST,
    kinds: ['transfer'],
    coordinators: 2,
    commitsJointly: false,
  },
  'orders beside a node that is three times slower': {
    ...BURST,
    seed: 589828939,
    timeoutMs: 15_000,
    coordinators: 3,
    entriesPerSecond: 300,
    syncMs: 4,
    slowness: 3,
  },
  'orders after a stall of all nodes': {
    ...BURST,
    seed: 1137,
    kinds: ['order', 'order'],
    timeoutMs: 500,
    coordinators: 3,
    slowness: 1.2,
    stalled: ['n1', 'n2', 'n3'],
  },
};

const SEEDS = [4, 18, 24, 657138044, 639616732, ...furtherSeeds(40)];

/** Coordinators block each other's transactions on a popular key, so they clear the calls of 10 s more slowly. */
const isContended = ({ kinds, coordinators, seconds }: Trial) =>
  coordinators > 1 && seconds === 10 && (kinds.includes('order') || kinds.includes('basket'));

// @rule 54
// @rule 59
describe('a load is served again soon after a burst or a stall', () => {
  const drawn = SEEDS.map((seed): [string, Trial] => [`seed ${seed}`, drawTrial(seed)]);
  it.each([...Object.entries(HARD_TRIALS), ...drawn])('%s', (name, trial) => {
    const withinMs = isContended(trial) && !(name in HARD_TRIALS) ? 30_000 : 15_000;
    const { hasRecovered, ...seen } = runTrial(trial, withinMs);
    expect(hasRecovered, JSON.stringify({ trial, ...seen })).toBe(true);
  });
});

// This load takes 70% of the slowest disk, which therefore needs 23 s for the calls that a stall of 10 s leaves over.
it('a load that leaves a slower node little room is served again within 30 s of a stall', () => {
  const kinds = ['transfer', 'order', 'delete', 'lock'] as const;
  const trial = { ...BURST, seed: 40, kinds, timeoutMs: 5_000, slowness: 1.2, stalled: ['p'] };
  const { hasRecovered, periods } = runTrial(trial, 30_000);
  expect(hasRecovered, JSON.stringify(periods)).toBe(true);
});

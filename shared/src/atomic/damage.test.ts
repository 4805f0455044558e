// @rule 65

import { expect, it } from 'vitest';
import { atomicSibling, GENERATION, liveValue } from '../../testing/atomic.ts';
import { bitFlips, flipped } from '../../testing/corruption.ts';
import { stateOfOnly } from '../causality/key-state.ts';
import { hasDamagedTop } from './damage.ts';
import { pruneAtomic } from './prune.ts';

const loser = atomicSibling(liveValue('lost'));
const winner = atomicSibling(liveValue('won'), { node: 'b', round: 2 });
const PRUNING = { generation: GENERATION, receiptMs: 600 };

it('a top value with any flipped bit is in doubt, and a reap round leaves its key alone', () => {
  for (const body of bitFlips(winner.body)) {
    const state = stateOfOnly([loser, { ...winner, body }]);
    expect(hasDamagedTop(state, GENERATION)).toBe(true);
    expect(pruneAtomic(state, 5, 1_000, PRUNING)).toBe(state);
  }
});

it('a damaged value with a sound ballot below the top leaves no doubt, and a reap round removes it', () => {
  const state = stateOfOnly([{ ...loser, body: flipped(loser.body, -1) }, winner]);
  expect(hasDamagedTop(state, GENERATION)).toBe(false);
  expect(pruneAtomic(state, 5, 1_000, PRUNING)?.siblings).toEqual([winner]);
});

import { describe, expect, it } from 'vitest';
import { atomicSibling, EMPTY_VALUE, GENERATION, liveValue } from '../../testing/atomic.ts';
import { must } from '../assert.ts';
import { historyOf } from '../causality/history.ts';
import { type KeyState, merge, stateOfOnly } from '../causality/key-state.ts';
import { prune } from '../causality/prune.ts';
import { isAtomicPrunable, pruneAtomic } from './prune.ts';
import { registerOf } from './register.ts';

const PRUNING = { generation: GENERATION, receiptMs: 600 };
const pruned = (state: KeyState, at: number, nowMs = 1_000) => pruneAtomic(state, at, nowMs, PRUNING);

const loser = atomicSibling(liveValue('lost'));
const deletion = atomicSibling(EMPTY_VALUE, { node: 'b', round: 2 });
const claim = atomicSibling('claim', { node: 'c', round: 3 });

// @rule 30
describe('pruning an atomic key (rule 30)', () => {
  it('a round keeps only the top value of an atomic key, and the next removes it if it is a deletion', () => {
    const once = must(pruned(stateOfOnly([loser, deletion, claim]), 5), 'the row stays');
    expect(once.siblings).toEqual([deletion]);
    expect(pruned(once, 5)).toBe(once);
    expect(pruned(once, 7)).toBeUndefined();
  });

  it('a deleted atomic key stays while its receipts may be needed, and starts no round', () => {
    const state = { ...stateOfOnly([deletion]), pruned: { at: 3, agedIds: [] } };
    expect(pruned(state, 5, 599)).toBe(state);
    expect([599, 600].map((nowMs) => isAtomicPrunable(state, nowMs, PRUNING))).toEqual([false, true]);
  });

  it('an atomic key deleted since the last round survives one more, however old its timestamp', () => {
    const history = historyOf([...loser.dots, ...deletion.dots]);
    const state = { siblings: [deletion], history, supersededIds: [], pruned: { at: 3, agedIds: [] } };
    expect(pruned(state, 5)?.siblings).toEqual([deletion]);
  });

  it('a round removes an atomic value only once it has expired', () => {
    const state = { ...stateOfOnly([atomicSibling(liveValue('x', 2_000))]), pruned: { at: 3, agedIds: [] } };
    expect(pruned(state, 5, 1_999)).toBe(state);
    expect(pruned(state, 5, 2_000)).toBeUndefined();
  });

  it("a deleted atomic key from a backup stays until the cluster's epoch has passed that of its revision", () => {
    const restored = atomicSibling({ ...EMPTY_VALUE, revision: { epoch: 9, count: 4 } });
    const state = { ...stateOfOnly([restored]), pruned: { at: 3, agedIds: [] } };
    expect([5, 9, 10].map((at) => pruned(state, at)?.siblings)).toEqual([[restored], [restored], undefined]);
  });

  // @rule 50
  it('a round keeps an absent or expired key that has an intent', () => {
    const mark = 'm'.repeat(8);
    const names = { mark, id: mark, attempt: mark, primary: Uint8Array.of(1), trace: '' };
    const intent = { ...names, clockMs: 0, leaseMs: 0, write: undefined, commit: undefined };
    for (const value of [EMPTY_VALUE, liveValue('x', 1)]) {
      const state = { ...stateOfOnly([atomicSibling({ ...value, intent })]), pruned: { at: 3, agedIds: [] } };
      expect(pruned(state, 5)).toBe(state);
    }
  });

  it('a round removes a row with only a claim, and keeps one that it cannot read', () => {
    expect(pruned(stateOfOnly([claim]), 5)).toBeUndefined();
    const unknown = stateOfOnly([{ ...claim, body: Uint8Array.of(9) }]);
    expect(pruned(unknown, 5)).toBe(unknown);
  });

  it('a release without atomic keys prunes a live one alike, and what else it keeps does not win', () => {
    const live = { ...stateOfOnly([loser]), history: historyOf([...loser.dots, ...claim.dots]) };
    expect(pruned(live, 5)).toEqual(prune(live, 5, 1_000));
    const contested = stateOfOnly([loser, deletion]);
    const [old, current] = [prune(contested, 5, 1_000), pruned(contested, 5)];
    const { state } = merge(must(old, 'kept'), must(current, 'kept'), { has: () => true });
    expect(registerOf(state, GENERATION).topValue?.sibling).toEqual(deletion);
  });
});

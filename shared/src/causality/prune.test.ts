import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { latin1 } from '../codec/bytes.ts';
import { prune, isPrunable } from './prune.ts';
import { historyOf } from './history.ts';
import { type KeyState, merge, type Sibling, type WriteId } from './key-state.ts';
import { decodeState, encodeState } from './state-codec.ts';

const NOW_MS = 1_000_000;
const idOf = (name: string): WriteId => name.padEnd(16, '.');

/** `a1` is the first write of the actor a, and `-a1` a delete. */
function written(name: string): Sibling {
  const [actor = '', counter = ''] = name.replace('-', '');
  const dots = [{ actor: `${actor}.AAAAAAAAAAA.1`, counter: Number(counter) }];
  const deleted = name.startsWith('-');
  return { writeId: idOf(name), dots, deleted, writtenAtMs: 0, check: 0, body: new Uint8Array(0) };
}

/** What is there, what else was seen, and which writes are closed. */
function state(alive: readonly string[], seen: readonly string[], closed: readonly string[] = []): KeyState {
  const siblings = alive.map(written);
  const history = historyOf([...alive, ...seen].flatMap((name) => written(name).dots));
  return { siblings, history, supersededIds: closed.map(idOf).toSorted() };
}

describe('a reap round', () => {
  // @rule 8
  it('takes away the dots of dead writes, and keeps those of what is there', () => {
    expect(prune(state(['a2', 'b1'], ['a1', 'c1', 'c2']), 7, NOW_MS)).toEqual({
      ...state(['a2', 'b1'], []),
      pruned: { at: 7, agedIds: [] },
    });
  });

  // @rule 8
  it('forgets a closed write in the next round, not in the one that finds it', () => {
    const first = prune(state(['a2'], ['a1'], ['a1']), 7, NOW_MS);
    expect(first).toMatchObject({ supersededIds: [idOf('a1')], pruned: { at: 7, agedIds: [idOf('a1')] } });
    const later = { ...(first ?? state([], [])), supersededIds: [idOf('a1'), idOf('b1')] };
    expect(prune(later, 9, NOW_MS)).toMatchObject({
      supersededIds: [idOf('b1')],
      pruned: { at: 9, agedIds: [idOf('b1')] },
    });
  });

  // @rule 8
  it('leaves nothing of a deletion that it finds as the last one left it', () => {
    const first = prune(state(['-a2'], ['a1'], ['a1']), 7, NOW_MS);
    expect(first?.siblings).toHaveLength(1);
    const second = first && prune(first, 9, NOW_MS);
    expect(second).toBeUndefined();
  });

  it('keeps one deletion of several, and knows the others for one more round: they may have been made since the last', () => {
    const first = prune(state(['-a1'], []), 7, NOW_MS) ?? state([], []);
    const again = { ...first, ...state(['-a1', '-b1'], []) };
    const second = prune(again, 9, NOW_MS);
    expect(second).toMatchObject({ siblings: [written('-a1')], supersededIds: [idOf('-b1')] });
    expect(second && prune(second, 11, NOW_MS)).toBeUndefined();
  });

  it('takes away a deletion beside a later value, and knows for one more round that it was written', () => {
    const later = { ...written('b1'), writtenAtMs: 1 };
    const beside = { ...state(['-a1', 'b1'], []), siblings: [written('-a1'), later] };
    const first = prune(beside, 7, NOW_MS);
    expect(first).toEqual({
      ...state(['b1'], [], ['-a1']),
      siblings: [later],
      pruned: { at: 7, agedIds: [idOf('-a1')] },
    });
    expect(merge(first ?? beside, beside, new Set()).state.siblings).toHaveLength(1);
    expect(first && prune(first, 9, NOW_MS)?.supersededIds).toEqual([]);
  });

  // Where the last write wins, the value would be back that lost to it.
  // @rule 21
  it('keeps the last deletion when no value beside it is later, and then finds nothing to do', () => {
    const at = (name: string, writtenAtMs: number) => ({ ...written(name), writtenAtMs });
    const siblings = [at('-a1', 5), at('-b1', 7), at('c1', 6)];
    const first = prune({ ...state(['-a1', '-b1', 'c1'], []), siblings }, 7, NOW_MS);
    expect(first?.siblings).toEqual(siblings.slice(1));
    const second = first && prune(first, 9, NOW_MS);
    expect(second?.siblings).toEqual(siblings.slice(1));
    expect(second && isPrunable(second, NOW_MS)).toBe(false);
  });

  it('keeps a deletion that was written since', () => {
    const since = { ...state(['-a2'], ['a1']), pruned: { at: 7, agedIds: [] } };
    expect(prune(since, 9, NOW_MS)?.siblings).toHaveLength(1);
  });

  it('is known wherever its replicas meet, in whatever order', () => {
    const plain = state(['a2', 'b1'], ['a1', 'c1'], ['a1', 'c1']);
    const once = prune(plain, 7, NOW_MS) ?? plain;
    const twice = prune({ ...once, supersededIds: [...once.supersededIds, idOf('d1')] }, 9, NOW_MS) ?? plain;
    const sum = (states: readonly KeyState[]) =>
      latin1(encodeState(states.reduce((all, each) => merge(all, each, new Set()).state)));
    const all = sum([plain, once, twice]);
    fc.assert(
      fc.property(
        fc.shuffledSubarray([plain, once, twice, plain, once, twice], { minLength: 6 }),
        (states) => {
          expect(sum(states)).toBe(all);
        },
      ),
    );
    expect(decodeState(encodeState(twice))).toEqual(twice);
  });

  // @rule 21
  it('makes a deletion of what has expired, and leaves nothing of it in the next', () => {
    const brief = { ...written('a1'), ttlSeconds: 900, check: 7, body: Uint8Array.of(1) };
    const plain = { ...state(['a1'], []), siblings: [brief] };
    expect([isPrunable(plain, 899_999), prune(plain, 7, 899_999)]).toEqual([false, plain]);
    const first = prune(plain, 7, 900_000);
    expect(first).toEqual({
      ...state(['a1'], []),
      siblings: [{ ...written('a1'), deleted: true, ttlSeconds: 900 }],
      pruned: { at: 7, agedIds: [] },
    });
    // A replica of before does not bring it back.
    expect(merge(plain, first ?? plain, new Set())).toEqual({ state: first, doubleDots: 0 });
    expect(merge(first ?? plain, plain, new Set())).toEqual({ state: first, doubleDots: 0 });
    expect(first && prune(first, 9, 900_000)).toBeUndefined();
  });

  it('does nothing twice', () => {
    const folded = prune(state(['-a2'], ['a1'], ['a1']), 7, NOW_MS);
    expect(folded && prune(folded, 7, NOW_MS)).toBe(folded);
  });

  it('leaves a row alone that would hardly become smaller: most keys are written by one owner', () => {
    const plain = state(['a3'], ['a1', 'a2']);
    expect(isPrunable(plain, NOW_MS)).toBe(false);
    expect(prune(plain, 7, NOW_MS)).toBe(plain);
  });
});

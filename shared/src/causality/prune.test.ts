import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { latin1 } from '../codec/bytes.ts';
import { prune, isPrunable } from './prune.ts';
import { plainTtl } from './ttl.ts';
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

/** Builds a state from its siblings, the other dots in its history, and its superseded ids. */
function state(
  alive: readonly string[],
  seen: readonly string[],
  supersededIds: readonly string[] = [],
): KeyState {
  const siblings = alive.map(written);
  const history = historyOf([...alive, ...seen].flatMap((name) => written(name).dots));
  return { siblings, history, supersededIds: supersededIds.map(idOf).toSorted() };
}

describe('pruning', () => {
  // @rule 8
  it('pruning drops the dots of dead writes and keeps those of the siblings', () => {
    expect(prune(state(['a2', 'b1'], ['a1', 'c1', 'c2']), 7, NOW_MS)).toEqual({
      ...state(['a2', 'b1'], []),
      pruned: { at: 7, agedIds: [] },
    });
  });

  // @rule 8
  it('pruning keeps a superseded id for one round and drops it in the next', () => {
    const first = prune(state(['a2'], ['a1'], ['a1']), 7, NOW_MS);
    expect(first).toMatchObject({ supersededIds: [idOf('a1')], pruned: { at: 7, agedIds: [idOf('a1')] } });
    const later = { ...(first ?? state([], [])), supersededIds: [idOf('a1'), idOf('b1')] };
    expect(prune(later, 9, NOW_MS)).toMatchObject({
      supersededIds: [idOf('b1')],
      pruned: { at: 9, agedIds: [idOf('b1')] },
    });
  });

  // @rule 8
  it('pruning removes the whole row when a tombstone is unchanged since the previous round', () => {
    const first = prune(state(['-a2'], ['a1'], ['a1']), 7, NOW_MS);
    expect(first?.siblings).toHaveLength(1);
    const second = first && prune(first, 9, NOW_MS);
    expect(second).toBeUndefined();
  });

  it('pruning keeps one of several tombstones, and the ids and dots of the others for one more round', () => {
    const first = prune(state(['-a1'], []), 7, NOW_MS) ?? state([], []);
    const again = { ...first, ...state(['-a1', '-b1'], []) };
    const second = prune(again, 9, NOW_MS);
    expect(second).toMatchObject({ siblings: [written('-a1')], supersededIds: [idOf('-b1')] });
    const third = second && prune(second, 11, NOW_MS);
    expect(third).toMatchObject(state(['-a1'], []));
    expect(third && prune(third, 13, NOW_MS)).toBeUndefined();
  });

  it('pruning drops a tombstone beside a later value, and keeps its id and its dot for one more round', () => {
    const later = { ...written('b1'), writtenAtMs: 1 };
    const beside = { ...state(['-a1', 'b1'], []), siblings: [written('-a1'), later] };
    const first = prune(beside, 7, NOW_MS);
    expect(first).toEqual({
      ...state(['b1'], ['-a1'], ['-a1']),
      siblings: [later],
      pruned: { at: 7, agedIds: [idOf('-a1')] },
    });
    expect(merge(first ?? beside, beside, new Set()).state.siblings).toHaveLength(1);
    expect(first && prune(first, 9, NOW_MS)).toMatchObject({ ...state(['b1'], []), siblings: [later] });
  });

  // Otherwise last-write-wins readers would see the value that lost to the tombstone.
  // @rule 21
  it('pruning keeps the latest tombstone when no value beside it is later', () => {
    const at = (name: string, writtenAtMs: number) => ({ ...written(name), writtenAtMs });
    const siblings = [at('-a1', 5), at('-b1', 7), at('c1', 6)];
    const first = prune({ ...state(['-a1', '-b1', 'c1'], []), siblings }, 7, NOW_MS);
    expect(first?.siblings).toEqual(siblings.slice(1));
    const second = first && prune(first, 9, NOW_MS);
    expect(second?.siblings).toEqual(siblings.slice(1));
    expect(second && isPrunable(second, NOW_MS)).toBe(false);
  });

  it('pruning keeps a tombstone that was written since the previous round', () => {
    const since = { ...state(['-a2'], ['a1']), pruned: { at: 7, agedIds: [] } };
    expect(prune(since, 9, NOW_MS)?.siblings).toHaveLength(1);
  });

  it('pruned and unpruned states merge to the same result in any order', async () => {
    const plain = state(['a2', 'b1'], ['a1', 'c1'], ['a1', 'c1']);
    const once = prune(plain, 7, NOW_MS) ?? plain;
    const twice = prune({ ...once, supersededIds: [...once.supersededIds, idOf('d1')] }, 9, NOW_MS) ?? plain;
    const sum = (states: readonly KeyState[]) =>
      latin1(encodeState(states.reduce((all, next) => merge(all, next, new Set()).state)));
    const all = sum([plain, once, twice]);
    await fc.assert(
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
  it('pruning turns an expired value into a tombstone, and removes it in the next round', () => {
    const brief = { ...written('a1'), packedTtl: plainTtl(900), check: 7, body: Uint8Array.of(1) };
    const plain = { ...state(['a1'], []), siblings: [brief] };
    expect(isPrunable(plain, 899_999)).toBe(false);
    expect(prune(plain, 7, 899_999)).toEqual(plain);
    const first = prune(plain, 7, 900_000);
    expect(first).toEqual({
      ...state(['a1'], []),
      siblings: [{ ...written('a1'), deleted: true, packedTtl: plainTtl(900) }],
      pruned: { at: 7, agedIds: [] },
    });
    // An unpruned replica does not bring the value back.
    expect(merge(plain, first ?? plain, new Set())).toEqual({ state: first, doubleDots: 0 });
    expect(merge(first ?? plain, plain, new Set())).toEqual({ state: first, doubleDots: 0 });
    expect(first && prune(first, 9, 900_000)).toBeUndefined();
  });

  it('pruning twice for the same round changes nothing', () => {
    const pruned = prune(state(['-a2'], ['a1'], ['a1']), 7, NOW_MS);
    expect(pruned && prune(pruned, 7, NOW_MS)).toBe(pruned);
  });

  it('pruning skips a row whose only dead dots belong to the actor of its sibling', () => {
    const plain = state(['a3'], ['a1', 'a2']);
    expect(isPrunable(plain, NOW_MS)).toBe(false);
    expect(prune(plain, 7, NOW_MS)).toBe(plain);
  });
});

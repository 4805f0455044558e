import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { cases, runs } from '../../testing/cases.ts';
import { writeIdOf } from '../../testing/executions.ts';
import { type Dot, makeActor } from './dot.ts';
import { historyOf } from './history.ts';
import { type KeyState, merge, mergeSiblings } from './key-state.ts';

/** So few writes and dots that two states often share them, even one dot under two writes. */
const IDS = [0, 1, 2].map(writeIdOf).toSorted();
const DOTS: Dot[] = ['a', 'b'].flatMap((node) =>
  [1, 2].map((counter) => ({ actor: makeActor(node, 'AAAAAAAAAAA', 1), counter })),
);

const mostly = <T>(usual: fc.Arbitrary<T>, other: fc.Arbitrary<T>) =>
  fc.oneof({ arbitrary: usual, weight: 4 }, other);

const anyState: fc.Arbitrary<KeyState> = fc
  .record({
    live: mostly(fc.subarray(IDS, { minLength: 1, maxLength: 1 }), fc.subarray(IDS)),
    dots: fc.iterator(fc.subarray(DOTS, { minLength: 1, maxLength: 2 }), { minLength: Infinity }),
    dead: fc.subarray(DOTS),
    superseded: mostly(fc.constant<string[]>([]), fc.subarray(IDS)),
    prunedAt: mostly(fc.constant<number | undefined>(undefined), fc.nat(2)),
  })
  .map(({ live, dots, dead, superseded, prunedAt }) => {
    const copy = { deleted: false, writtenAtMs: 1, check: 0, body: new Uint8Array(0) };
    const siblings = live.map((writeId) => ({ writeId, dots: dots.next().value as Dot[], ...copy }));
    return {
      siblings,
      history: historyOf([...dead, ...siblings.flatMap((sibling) => sibling.dots)]),
      supersededIds: superseded.filter((id) => !live.includes(id)),
      pruned: prunedAt === undefined ? undefined : { at: prunedAt, agedIds: [] },
    };
  });

// @rule 1
it('a merge that returns the incoming state as it is agrees with the general merge', async () => {
  let shortcuts = 0;
  await fc.assert(
    fc.property(anyState, anyState, mostly(fc.constant(IDS), fc.subarray(IDS)), (a, b, marked) => {
      const singleAttempt = new Set(marked);
      const merged = merge(a, b, singleAttempt);
      if (merged.state !== b) return;
      shortcuts++;
      expect(merged).toEqual(mergeSiblings(a, b, singleAttempt));
    }),
    runs(10_000),
  );
  expect(shortcuts).toBeGreaterThan(cases(50));
});

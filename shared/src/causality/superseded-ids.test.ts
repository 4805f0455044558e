import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { compact, isSuperseded, RUNS_PER_WRITER_MAX, sortedIds, unionOfSorted } from './superseded-ids.ts';
import { makeActor } from './dot.ts';
import { emptyState, merge, stateOfOnly } from './key-state.ts';
import { decodeState, encodeState } from './state-codec.ts';
import { numberedId, RUN_LENGTH_MAX, runId, SEQUENCE_MAX, sequencedId, sourceOf } from './write-id.ts';

const of = (writer: string, sequence: number, content = 'abc') =>
  sequencedId(writer.repeat(6), sequence, content);
const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, i) => first + i);
const closing = (ids: readonly string[]) => compact(sortedIds(ids));
const NONE = new Set<string>();

describe('the closed ids of a sequenced writer', () => {
  it('are two for any number of consecutive writes', () => {
    const closed = closing(range(1, 1_000).map((n) => of('w', n)));
    expect(closed).toEqual([runId(sourceOf(of('w', 0)), { first: 1, last: 999 }), of('w', 1_000)]);
  });

  // @rule 2
  it('close exactly the numbers that were closed, whatever the order of merging', () => {
    const write = fc.tuple(fc.constantFrom('a', 'b'), fc.integer({ min: 0, max: 15 }));
    fc.assert(
      fc.property(fc.array(fc.array(write), { minLength: 1 }), (replicas) => {
        const lists = replicas.map((writes) => closing(writes.map(([writer, n]) => of(writer, n))));
        const join = (a: readonly string[], b: readonly string[]) => compact(unionOfSorted(a, b));
        const closed = lists.reduce(join);
        expect(lists.reduceRight(join)).toEqual(closed);
        expect(compact(closed)).toBe(closed);
        for (const writer of ['a', 'b'])
          for (const n of range(0, 16))
            expect(isSuperseded(closed, of(writer, n))).toBe(
              replicas.flat().some(([w, m]) => w === writer && m === n),
            );
      }),
    );
  });

  it('are bounded when the writer skips numbers, and never close a number that it skipped', () => {
    const closed = closing(range(1, 100).map((n) => of('w', 2 * n)));
    expect(closed).toHaveLength(RUNS_PER_WRITER_MAX + 1);
    expect(range(1, 201).filter((n) => isSuperseded(closed, of('w', n)))).toEqual(
      range(100 - RUNS_PER_WRITER_MAX, 100).map((n) => 2 * n),
    );
  });

  it('tell the newest write from another one under the same number', () => {
    const closed = closing([of('w', 1), of('w', 2)]);
    expect([isSuperseded(closed, of('w', 2)), isSuperseded(closed, of('w', 2, 'xyz'))]).toEqual([
      true,
      false,
    ]);
  });

  it('keep the newest numbers of a run that outgrows its id, up to the highest number', () => {
    const last = SEQUENCE_MAX - 2;
    const full = runId(sourceOf(of('w', 0)), { first: last - RUN_LENGTH_MAX + 1, last });
    const closed = closing([full, of('w', last + 1), of('w', last + 2)]);
    expect(closed).toHaveLength(2);
    const oldest = last + 2 - RUN_LENGTH_MAX;
    expect([oldest - 1, oldest, SEQUENCE_MAX].map((n) => isSuperseded(closed, of('w', n)))).toEqual([
      false,
      true,
      true,
    ]);
  });

  it('remove a second attempt at an old write, and keep a write of that writer that was never superseded', () => {
    const sibling = (n: number) => ({
      writeId: of('w', n),
      dots: [{ actor: makeActor('b', 'AAAAAAAAAAA', n), counter: 1 }],
      deleted: false,
      writtenAtMs: 1,
      check: 0,
      body: new Uint8Array(0),
    });
    const supersededIds = closing([1, 2, 3, 5, 6].map((n) => of('w', n)));
    const { state } = merge({ ...emptyState, supersededIds }, stateOfOnly([sibling(2), sibling(4)]), NONE);
    expect(state.siblings).toEqual([sibling(4)]);
  });

  it('lose the mark of a reap round when they become part of a run, and still encode', () => {
    const marked = { ...emptyState, supersededIds: [of('w', 1)], pruned: { at: 3, agedIds: [of('w', 1)] } };
    const { state } = merge(marked, { ...emptyState, supersededIds: [of('w', 2)] }, NONE);
    expect(decodeState(encodeState(state)).pruned).toEqual({ at: 3, agedIds: [] });
  });
});

describe('the closed ids of writes without an Idempotency-Key', () => {
  // @rule 1
  it('go when a later id of the same issuer says that they are settled', () => {
    const [settled, open, last] = [
      numberedId('issuer1', 4, 0),
      numberedId('issuer1', 5, 1),
      numberedId('issuer1', 9, 5),
    ];
    const other = numberedId('issuer2', 1, 0);
    expect(closing([settled, open, last, other])).toEqual([open, last, other]);
  });
});

it('hashed ids stay as they are, also those that begin with a marker by chance', () => {
  const hashed = fc.tuple(
    fc.constantFrom(0xf0, 0xf1, 0xf2, 0xf3),
    fc.uint8Array({ minLength: 15, maxLength: 15 }),
  );
  fc.assert(
    fc.property(fc.uniqueArray(hashed, { selector: ([, rest]) => rest.slice(0, 6).join() }), (all) => {
      const ids = sortedIds(all.map(([first, rest]) => String.fromCharCode(first, ...rest)));
      expect(compact(ids)).toBe(ids);
      expect(ids.filter((id) => !isSuperseded(ids, id))).toEqual([]);
    }),
  );
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { compact, isSuperseded, RUNS_PER_WRITER_MAX, sortedIds, unionOfSorted } from './superseded-ids.ts';
import { makeActor } from './dot.ts';
import { emptyState, merge, stateOfOnly } from './key-state.ts';
import { decodeState, encodeState } from './state-codec.ts';
import { numberedId, RUN_LENGTH_MAX, runId, SEQUENCE_MAX, sequencedId, sourceOf } from './write-id.ts';

const idOf = (writer: string, sequence: number, content = 'abc') =>
  sequencedId(writer.repeat(6), sequence, content);
const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, i) => first + i);
const compacted = (ids: readonly string[]) => compact(sortedIds(ids));
const NONE = new Set<string>();

describe('the superseded ids of a sequenced writer', () => {
  it('any number of consecutive sequenced writes compacts to two ids', () => {
    const supersededIds = compacted(range(1, 1_000).map((n) => idOf('w', n)));
    expect(supersededIds).toEqual([runId(sourceOf(idOf('w', 0)), { first: 1, last: 999 }), idOf('w', 1_000)]);
  });

  // @rule 2
  it('compaction marks exactly the superseded sequence numbers, in any merge order', async () => {
    const write = fc.tuple(fc.constantFrom('a', 'b'), fc.integer({ min: 0, max: 15 }));
    await fc.assert(
      fc.property(fc.array(fc.array(write), { minLength: 1 }), (replicas) => {
        const lists = replicas.map((writes) => compacted(writes.map(([writer, n]) => idOf(writer, n))));
        const join = (a: readonly string[], b: readonly string[]) => compact(unionOfSorted(a, b));
        const supersededIds = lists.reduce(join);
        expect(lists.reduceRight(join)).toEqual(supersededIds);
        expect(compact(supersededIds)).toBe(supersededIds);
        for (const writer of ['a', 'b'])
          for (const n of range(0, 16))
            expect(isSuperseded(supersededIds, idOf(writer, n))).toBe(
              replicas.flat().some(([w, m]) => w === writer && m === n),
            );
      }),
    );
  });

  it('a writer that skips numbers keeps a bounded number of runs, which never cover a skipped number', () => {
    const supersededIds = compacted(range(1, 100).map((n) => idOf('w', 2 * n)));
    expect(supersededIds).toHaveLength(RUNS_PER_WRITER_MAX + 1);
    expect(range(1, 201).filter((n) => isSuperseded(supersededIds, idOf('w', n)))).toEqual(
      range(100 - RUNS_PER_WRITER_MAX, 100).map((n) => 2 * n),
    );
  });

  it('the newest sequenced id distinguishes a retry from different content under the same number', () => {
    const supersededIds = compacted([idOf('w', 1), idOf('w', 2)]);
    expect(isSuperseded(supersededIds, idOf('w', 2))).toBe(true);
    expect(isSuperseded(supersededIds, idOf('w', 2, 'xyz'))).toBe(false);
  });

  it('a run that outgrows its id keeps its newest numbers, up to the highest sequence number', () => {
    const last = SEQUENCE_MAX - 2;
    const full = runId(sourceOf(idOf('w', 0)), { first: last - RUN_LENGTH_MAX + 1, last });
    const supersededIds = compacted([full, idOf('w', last + 1), idOf('w', last + 2)]);
    expect(supersededIds).toHaveLength(2);
    const oldest = last + 2 - RUN_LENGTH_MAX;
    expect([oldest - 1, oldest, SEQUENCE_MAX].map((n) => isSuperseded(supersededIds, idOf('w', n)))).toEqual([
      false,
      true,
      true,
    ]);
  });

  it('a run removes a duplicate attempt at an old write but keeps a write that it does not cover', () => {
    const sibling = (n: number) => ({
      writeId: idOf('w', n),
      dots: [{ actor: makeActor('b', 'AAAAAAAAAAA', n), counter: 1 }],
      deleted: false,
      writtenAtMs: 1,
      check: 0,
      body: new Uint8Array(0),
    });
    const supersededIds = compacted([1, 2, 3, 5, 6].map((n) => idOf('w', n)));
    const { state } = merge({ ...emptyState, supersededIds }, stateOfOnly([sibling(2), sibling(4)]), NONE);
    expect(state.siblings).toEqual([sibling(4)]);
  });

  it('an aged id that joins a run leaves the prune mark, and the state still encodes', () => {
    const marked = {
      ...emptyState,
      supersededIds: [idOf('w', 1)],
      pruned: { at: 3, agedIds: [idOf('w', 1)] },
    };
    const { state } = merge(marked, { ...emptyState, supersededIds: [idOf('w', 2)] }, NONE);
    expect(decodeState(encodeState(state)).pruned).toEqual({ at: 3, agedIds: [] });
  });
});

describe('the superseded ids of writes without an Idempotency-Key', () => {
  // @rule 1
  it('a numbered id is dropped once a later id of the same issuer declares it settled', () => {
    const [settled, open, last] = [
      numberedId('issuer1', 4, 0),
      numberedId('issuer1', 5, 1),
      numberedId('issuer1', 9, 5),
    ];
    const other = numberedId('issuer2', 1, 0);
    expect(compacted([settled, open, last, other])).toEqual([open, last, other]);
  });
});

it('compaction leaves hashed ids alone, even those that begin with a marker by chance', async () => {
  const hashed = fc.tuple(
    fc.constantFrom(0xf0, 0xf1, 0xf2, 0xf3),
    fc.uint8Array({ minLength: 15, maxLength: 15 }),
  );
  await fc.assert(
    fc.property(fc.uniqueArray(hashed, { selector: ([, rest]) => rest.slice(0, 6).join() }), (all) => {
      const ids = sortedIds(all.map(([first, rest]) => String.fromCharCode(first, ...rest)));
      expect(compact(ids)).toBe(ids);
      expect(ids.filter((id) => !isSuperseded(ids, id))).toEqual([]);
    }),
  );
});

import { prefixesOf, rangeOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import { shortHash } from '@circlet/shared/merkle/hash.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { groupByPosition } from '../transfer/positions.ts';
import { Pruner } from '../reaping/pruner.ts';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { keysOf, putRow, readsOf, stateOfBytes } from '../../../testing/rows.ts';
import { Trees } from '../anti-entropy/trees.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { childHashes, refillPages } from './refill-server.ts';

const VNODES = 1;
const [FIRST, END] = prefixesOf(wholeVnode(0), VNODES);
const KEYS = keysOf(40);

interface Owned {
  /** Several rows can share a position. */
  readonly position: number;
  readonly bytes: number;
  /** The requester has the row too. */
  readonly has: boolean;
}

/** Sends requests until the vnode is done, as `Refill` does, and returns the keys that were sent. */
function refillFrom(rows: readonly Owned[]): {
  readonly sent: readonly string[];
  readonly mostAtOnce: number;
} {
  const [store, requester] = [new MemoryStore(), new MemoryStore()];
  for (const each of [store, requester]) each.begin();
  rows.forEach(({ position, bytes, has }, i) => {
    const key = KEYS[i] as Uint8Array;
    const at = { prefix: position * 2 ** 43, key };
    const state = stateOfBytes(bytes, i);
    putRow(store, key, state, at);
    if (has) putRow(requester, key, state, at);
  });
  const [trees, requesterTrees] = [new Trees(store, VNODES), new Trees(requester, VNODES)];
  for (const each of [trees, requesterTrees]) each.build(1_000);
  const source = { store, pruner: new Pruner(store, DIGEST_KEY), trees, vnodes: VNODES };
  const reads = readsOf(store);
  const sent: string[] = [];
  const have = groupByPosition(requester.scan('rows', undefined, 1_000));
  for (let first = FIRST; first < END;) {
    const positions = have.filter(({ prefix }) => prefix >= first);
    const listed = positions.map(({ prefix, hash }) => ({ offset: prefix - first, hash: shortHash(hash) }));
    const request = {
      id: 1,
      vnode: 0,
      first,
      end: END,
      rows: listed,
      parts: childHashes(requesterTrees, wholeVnode(0)),
    };
    const leaves = childHashes(requesterTrees, rangeOf(first, 1, VNODES));
    const { pages } = refillPages(source, request, leaves, { rows: 512, bytes: 128 * 1024 });
    sent.push(...pages.flatMap(({ entries }) => entries.map(({ key }) => Buffer.from(key).toString('hex'))));
    const [{ reached }] = pages as readonly [(typeof pages)[number]];
    expect(reached).toBeGreaterThan(first);
    first = reached;
  }
  return { sent, mostAtOnce: reads.mostAtOnce };
}

const row = fc.record({
  position: fc.nat({ max: 40 }),
  bytes: fc.constantFrom(10, 1_000, 60_000, 400_000),
  has: fc.boolean(),
});

describe('a refill source', () => {
  it('a refill source sends every row that the requester lacks, whatever its size', async () => {
    await fc.assert(
      fc.property(fc.array(row, { maxLength: KEYS.length }), (rows) => {
        // A position is sent as a whole, because its hash covers all its rows.
        const lacks = new Set(rows.filter(({ has }) => !has).map(({ position }) => position));
        const wanted = rows.flatMap(({ position }, i) =>
          lacks.has(position) ? [Buffer.from(KEYS[i] as Uint8Array).toString('hex')] : [],
        );
        expect(refillFrom(rows).sent.toSorted()).toEqual(wanted.toSorted());
      }),
      { numRuns: 60 },
    );
  });

  it('a refill source reads about as much as it sends when rows are large', () => {
    const rows = KEYS.map((_, position) => ({ position, bytes: 400_000, has: false }));
    const { sent, mostAtOnce } = refillFrom(rows);
    expect(sent).toHaveLength(KEYS.length);
    expect(mostAtOnce).toBeLessThan(1_000_000);
  });
});

import { rangeOf } from '@circlet/shared/merkle/range.ts';
import { TREE_DEPTH } from '@circlet/shared/merkle/tree.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { locate } from '../hints/hint-ledger.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { decodeRow } from '../store/row.ts';
import { type Locator, RING_END, type ScanResult } from '../store/store.ts';
import {
  fill,
  firstWrongLeaf,
  keysOf,
  putRow,
  readsOf,
  stateOfBytes,
  stateWith,
} from '../../../testing/rows.ts';
import { Scrub } from './scrub.ts';
import { Trees } from '../anti-entropy/trees.ts';

/** One vnode, and about twelve rows under each of its leaves. */
const KEYS = keysOf(3_000).toSorted((a, b) => locate(a).prefix - locate(b).prefix);
const PREFIXES = KEYS.map((key) => locate(key).prefix);
const ROWS_PER_SLICE = 5;
const LEAF = 77;
const IN_LEAF = KEYS.map(locate).filter(({ prefix }) => rangeOf(prefix, TREE_DEPTH, 1).index === LEAF);

describe('scrubbing a leaf over several slices', () => {
  let store: MemoryStore;
  let trees: Trees;
  let scrub: Scrub;
  let nowMs: number;

  beforeEach(() => {
    store = new MemoryStore();
    fill(store, KEYS);
    trees = new Trees(store, 1);
    while (!trees.isComplete) trees.build(1_000);
    scrub = new Scrub(store, trees, 1);
    nowMs = 0;
  });

  /** Runs one pass and returns its findings. `meanwhile` runs before each slice. */
  function pass(meanwhile = (_step: number) => {}) {
    const suspects = new Set<number>();
    let vanished = 0;
    nowMs += 60_000;
    for (let step = 0; scrub.quota(1, nowMs) !== undefined; step++) {
      meanwhile(step);
      const found = scrub.runSlice(ROWS_PER_SLICE, { monoMs: nowMs, wallMs: 0 });
      for (const prefix of found.suspects) suspects.add(prefix);
      vanished += found.vanished;
    }
    return { suspects, vanished };
  }

  function vanish(at: Locator): void {
    store.begin();
    store.delete('rows', at);
    store.commit();
  }

  it('the scrub finds corrupt rows anywhere in a leaf', () => {
    expect(IN_LEAF.length).toBeGreaterThan(2 * ROWS_PER_SLICE);
    for (const at of IN_LEAF) store.damage('rows', at);
    expect(pass().suspects).toEqual(new Set(IN_LEAF.map(({ prefix }) => prefix)));
  });

  it.each(IN_LEAF.map((_, i) => i))(
    'the scrub detects that row %i of a leaf vanished, and corrects the tree',
    (i) => {
      vanish(IN_LEAF[i] as Locator);
      expect(pass().vanished).toBe(1);
      expect(firstWrongLeaf(store, trees, 1)).toBeUndefined();
      expect(pass().vanished).toBe(0);
    },
  );

  it('a pass reads each row once', () => {
    const scan = vi.spyOn(store, 'scanWithin');
    pass();
    const read = scan.mock.results.flatMap(({ value }) => (value as ScanResult).entries);
    expect(read).toHaveLength(KEYS.length);
  });

  it('a pass that fits one slice scans once', () => {
    const scan = vi.spyOn(store, 'scanWithin');
    scrub.runSlice(2 * KEYS.length, { monoMs: 0, wallMs: 0 });
    scrub.runSlice(2 * KEYS.length, { monoMs: 100_000, wallMs: 0 });
    expect(scan).toHaveBeenCalledTimes(2);
  });

  it('writes during a pass are not mistaken for vanished rows', () => {
    for (const seed of [1, 2, 3, 4, 5]) {
      const prng = new Prng(seed);
      const pick = (below: number) => Math.floor(prng.next() * below);
      const { vanished } = pass(() => {
        const n = pick(4);
        write(pick(KEYS.length), n === 0 ? undefined : 1 + n);
        // Write near the cursor, so that the current leaf changes both behind and ahead of it.
        const near =
          PREFIXES.findIndex((prefix) => prefix >= (scrub.progress ?? 0) * RING_END) - 10 + pick(20);
        write(Math.min(KEYS.length - 1, Math.max(0, near)), n === 0 ? undefined : 1 + n);
      });
      expect(vanished).toBe(0);
      expect(firstWrongLeaf(store, trees, 1)).toBeUndefined();
    }
  });

  // The partial sum and the tree both include the row, and the write forces the leaf to be recomputed.
  it('a row that becomes corrupt after it was read is not reported as vanished', () => {
    const [first] = IN_LEAF;
    const at = KEYS.findIndex((key) => locate(key).prefix === first?.prefix);
    const behind = Math.floor(at / ROWS_PER_SLICE) + 1;
    const { vanished } = pass((step) => {
      if (step !== behind || first === undefined) return;
      store.damage('rows', first);
      write(at + IN_LEAF.length - 1, 3);
    });
    expect(vanished).toBe(0);
  });

  it('the scrub reads large rows in bounded slices and still checks them all', () => {
    const large = keysOf(60).toSorted((a, b) => locate(a).prefix - locate(b).prefix);
    store = new MemoryStore();
    fill(store, large, stateOfBytes(100_000));
    trees = new Trees(store, 1);
    while (!trees.isComplete) trees.build(1_000);
    scrub = new Scrub(store, trees, 1);
    const bad = locate(large[50] as Uint8Array);
    store.damage('rows', bad);
    vanish(locate(large[55] as Uint8Array));
    const reads = readsOf(store);
    const found = [0, 1, 2, 3, 4, 5, 6, 7].map((step) =>
      scrub.runSlice(500, { monoMs: step * 1_000, wallMs: 0 }),
    );
    expect(found.flatMap(({ suspects }) => suspects)).toEqual([bad.prefix]);
    expect(found.reduce((sum, { vanished }) => sum + vanished, 0)).toBe(1);
    expect(reads.mostAtOnce).toBeLessThan(1_200_000);
  });

  function write(at: number, n: number | undefined): void {
    const key = KEYS[at] as Uint8Array;
    const where = locate(key);
    const before = rowAt(where);
    store.begin();
    if (n === undefined) store.delete('rows', where);
    else putRow(store, key, stateWith(n));
    trees.changed(where, before, rowAt(where));
    store.commit();
  }

  function rowAt(at: Locator) {
    const found = store.get('rows', at);
    return found.kind === 'found' ? decodeRow(found.value) : undefined;
  }
});

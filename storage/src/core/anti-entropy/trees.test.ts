import { isEmptyHash, xor } from '@circlet/shared/merkle/hash.ts';
import { wholeVnode } from '@circlet/shared/merkle/range.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { vnodeOf, positionOf } from '@circlet/shared/ring/position.ts';
import { runs } from '@circlet/shared/testing/cases.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { locate } from '../hints/hint-ledger.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { decodeRow, type Row } from '../store/row.ts';
import type { Locator, Store } from '../store/store.ts';
import {
  fill,
  firstWrongLeaf,
  keysOf,
  putRow,
  readsOf,
  stateOfBytes,
  stateWith,
} from '../../../testing/rows.ts';
import { Trees } from './trees.ts';

const VNODES = 4;
const KEYS = keysOf(60);

/** A store whose rows are written as `Replicas` writes them. */
class Rows {
  readonly store: Store;
  trees: Trees;

  constructor(store: Store = new MemoryStore()) {
    this.store = store;
    this.trees = new Trees(store, VNODES);
  }

  write(at: number, n: number | undefined, where = locate(KEYS[at] as Uint8Array)): void {
    const before = this.rowAt(where);
    this.store.begin();
    if (n === undefined) this.store.delete('rows', where);
    else putRow(this.store, where.key, stateWith(n), where);
    this.trees.changed(where, before, this.rowAt(where));
    this.store.commit();
  }

  build(limit = 1_000): void {
    while (!this.trees.isComplete) this.trees.build(limit);
  }

  private rowAt(at: Locator): Row | undefined {
    const found = this.store.get('rows', at);
    return found.kind === 'found' ? decodeRow(found.value) : undefined;
  }
}

const write = fc.record({
  at: fc.nat({ max: KEYS.length - 1 }),
  n: fc.option(fc.nat({ max: 5 }), { nil: undefined }),
});

describe('Merkle trees', () => {
  it('the trees match the rows after any sequence of writes', async () => {
    await fc.assert(
      fc.property(fc.array(write, { maxLength: 80 }), (writes) => {
        const rows = new Rows();
        rows.build();
        for (const { at, n } of writes) rows.write(at, n);
        expect(firstWrongLeaf(rows.store, rows.trees, VNODES)).toBeUndefined();
      }),
    );
  });

  it('the trees match the rows when writes interleave with the build', async () => {
    const step = fc.oneof(write, fc.record({ build: fc.integer({ min: 1, max: 9 }) }));
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        const rows = new Rows();
        fill(rows.store, KEYS.slice(0, 40));
        for (const each of steps) {
          if ('build' in each) rows.trees.build(each.build);
          else rows.write(each.at, each.n);
        }
        rows.build(3);
        expect(firstWrongLeaf(rows.store, rows.trees, VNODES)).toBeUndefined();
      }),
      runs(300),
    );
  });

  it('a vnode counts as built only once all its rows are included', () => {
    const rows = new Rows();
    fill(rows.store, KEYS);
    const counted = new Set<number>();
    while (!rows.trees.isComplete) {
      for (const { at } of rows.trees.build(7).entries) counted.add(at.prefix);
      for (let vnode = 0; vnode < VNODES; vnode++) {
        const keys = KEYS.filter((key) => vnodeOf(positionOf(key), VNODES) === vnode);
        const isAll = keys.every((key) => counted.has(locate(key).prefix));
        if (rows.trees.isBuilt(vnode)) expect(isAll).toBe(true);
      }
    }
    expect([0, 1, 2, 3].every((vnode) => rows.trees.isBuilt(vnode))).toBe(true);
  });

  it('trees of large rows are built in bounded reads', () => {
    const store = new MemoryStore();
    fill(store, KEYS, stateOfBytes(100_000));
    const reads = readsOf(store);
    const trees = new Trees(store, VNODES);
    let counted = 0;
    while (!trees.isComplete) counted += trees.build(1_000).entries.length;
    expect(counted).toBe(KEYS.length);
    expect(reads.mostAtOnce).toBeLessThan(1_000_000);
    expect(firstWrongLeaf(store, trees, VNODES)).toBeUndefined();
  });

  it('a vnode with a stale leaf does not count as built, and a stop saves it corrected', () => {
    const store = new MemoryStore();
    fill(store, KEYS.slice(0, 3));
    const at = locate(KEYS[1] as Uint8Array);
    const rows = new Rows(store);
    rows.build();
    store.damage('rows', at);
    store.begin();
    putRow(store, KEYS[1] as Uint8Array, stateWith(2));
    rows.trees.replaced(at);
    store.commit();
    expect(rows.trees.isBuilt(vnodeOf(positionOf(at.key), VNODES))).toBe(false);
    rows.trees.recountStale({ rows: 100, bytes: 1e6 });
    expect(firstWrongLeaf(store, rows.trees, VNODES)).toBeUndefined();
  });

  it('a leaf is right after a recount that writes, further corrupt rows and the build interleave with', async () => {
    const step = fc.record({
      does: fc.constantFrom('write', 'replace', 'recount', 'build'),
      i: fc.nat({ max: 7 }),
      n: fc.nat({ max: 5 }),
    });
    const place = (i: number): Locator => ({ prefix: i, key: KEYS[i] as Uint8Array });
    await fc.assert(
      fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), (steps) => {
        const rows = new Rows();
        const { store, trees } = rows;
        for (let i = 0; i < 8; i++) rows.write(i, 1, place(i));
        for (const { does, i, n } of steps) {
          if (does === 'write') rows.write(i, n === 0 ? undefined : n, place(i));
          else if (does === 'build') trees.build(1);
          else if (does === 'recount')
            expect(trees.recountStale({ rows: 3, bytes: 1e6 }).rows).toBeLessThan(4);
          else {
            putRow(store, place(i).key, stateWith(n), place(i));
            trees.replaced(place(i));
          }
        }
        rows.build();
        trees.recountStale({ rows: 100, bytes: 1e6 });
        expect(trees.isBuilt(0)).toBe(true);
        expect(firstWrongLeaf(store, trees, VNODES)).toBeUndefined();
      }),
      runs(300),
    );
  });

  it('two stores have equal roots exactly when they have equal rows', async () => {
    await fc.assert(
      fc.property(fc.array(write, { maxLength: 30 }), fc.nat(), write, (writes, seed, one) => {
        const prng = new Prng(seed);
        const last = new Map(writes.map(({ at, n }) => [at, n]));
        const [a, b] = [new Rows(), new Rows()];
        a.build();
        b.build();
        for (const { at, n } of writes) a.write(at, n);
        for (const [at, n] of [...last].toSorted(() => prng.next() - 0.5)) b.write(at, n);
        const differs = () =>
          [0, 1, 2, 3].some(
            (vnode) => !isEmptyHash(xor(a.trees.hash(wholeVnode(vnode)), b.trees.hash(wholeVnode(vnode)))),
          );
        expect(differs()).toBe(false);
        b.write(one.at, one.n);
        expect(differs()).toBe(last.get(one.at) !== one.n);
      }),
    );
  });
});

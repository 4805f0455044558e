import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Words128 } from '../hash/md5.ts';
import {
  isEmptyHash,
  EMPTY_HASH,
  EMPTY_SHORT_HASH,
  EMPTY_FULL_HASH,
  rowHash,
  shortHash,
  fullHash,
  xor,
} from './hash.ts';
import { childOf, FANOUT, isRange, LEVEL_MAX, prefixesOf, rangeOf, wholeVnode } from './range.ts';
import { LEAVES, MerkleTree, TREE_DEPTH } from './tree.ts';

const vnodes = fc.nat({ max: 12 }).map((bits) => 2 ** bits);
const prefix = fc.oneof(
  fc.nat({ max: 100 }),
  fc.maxSafeNat().map((n) => n % 2 ** 52),
  fc.constant(2 ** 52 - 1),
);
const word = fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 });
const words: fc.Arbitrary<Words128> = fc.tuple(word, word, word, word);
const digest = fc.uint8Array({ minLength: 16, maxLength: 16 }).map((bytes) => String.fromCharCode(...bytes));

describe('ranges', () => {
  it('the children of a range cover it without gap or overlap', async () => {
    await fc.assert(
      fc.property(vnodes, prefix, fc.nat({ max: LEVEL_MAX - 1 }), (q, at, level) => {
        const range = rangeOf(at, level, q);
        const [first, end] = prefixesOf(range, q);
        expect(isRange(range, q) && first <= at && at < end).toBe(true);
        let next = first;
        for (let child = 0; child < FANOUT; child++) {
          const [from, to] = prefixesOf(childOf(range, child), q);
          expect(from).toBe(next);
          next = to;
        }
        expect(next).toBe(end);
      }),
    );
  });

  it('a range of any level has integer bounds and is found from its first and last prefix', async () => {
    await fc.assert(
      fc.property(vnodes, prefix, (q, at) => {
        for (let level = 0; level <= LEVEL_MAX; level++) {
          const range = rangeOf(at, level, q);
          const [first, end] = prefixesOf(range, q);
          expect(Number.isInteger(first) && Number.isInteger(end)).toBe(true);
          expect(rangeOf(first, level, q)).toEqual(range);
          expect(rangeOf(end - 1, level, q)).toEqual(range);
          expect(range.vnode).toBe(rangeOf(at, 0, q).vnode);
        }
      }),
    );
  });

  it('a range outside the ring is invalid', () => {
    expect(isRange(wholeVnode(15), 16)).toBe(true);
    expect(isRange(wholeVnode(16), 16)).toBe(false);
    expect(isRange({ vnode: 0, level: 1, index: 16 }, 16)).toBe(false);
    expect(isRange({ vnode: 0, level: LEVEL_MAX + 1, index: 0 }, 16)).toBe(false);
  });
});

describe('row hashes', () => {
  // @rule 25
  it("a row's hash depends on both its position and its state", async () => {
    await fc.assert(
      fc.property(prefix, prefix, digest, digest, (a, b, x, y) => {
        const isSame = isEmptyHash(xor(rowHash(a, x), rowHash(b, x)));
        expect(isSame).toBe(a === b);
        expect(isEmptyHash(xor(rowHash(a, x), rowHash(a, y)))).toBe(x === y);
      }),
    );
  });

  it('a short hash is a prefix of the full hash, which loses no bits', async () => {
    await fc.assert(
      fc.property(words, (hash) => {
        expect(fullHash(hash)).toHaveLength(16);
        expect(fullHash(hash).startsWith(shortHash(hash))).toBe(true);
        expect(rowHash(0, fullHash(hash))).toEqual(hash);
      }),
    );
    expect(shortHash(EMPTY_HASH)).toEqual(EMPTY_SHORT_HASH);
    expect(fullHash(EMPTY_HASH)).toEqual(EMPTY_FULL_HASH);
  });
});

describe('MerkleTree', () => {
  it('every node of a Merkle tree is the XOR of the leaves below it', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat({ max: LEAVES - 1 }), words), { maxLength: 50 }), (rows) => {
        const tree = new MerkleTree();
        for (const [leaf, row] of rows) tree.toggle(leaf, row);
        for (let level = 0; level <= TREE_DEPTH; level++) {
          const width = FANOUT ** (TREE_DEPTH - level);
          for (let index = 0; index < FANOUT ** level; index++) {
            const below = rows.filter(([leaf]) => Math.floor(leaf / width) === index).map(([, row]) => row);
            expect(tree.hash(level, index)).toEqual(below.reduce(xor, EMPTY_HASH));
          }
        }
      }),
      { numRuns: 30 },
    );
  });

  it('toggling a row twice removes it from a Merkle tree', async () => {
    await fc.assert(
      fc.property(fc.nat({ max: LEAVES - 1 }), words, words, (leaf, stays, goes) => {
        const tree = new MerkleTree();
        for (const row of [goes, stays, goes]) tree.toggle(leaf, row);
        expect(tree.hash(2, leaf)).toEqual(stays);
        expect(tree.hash(0, 0)).toEqual(stays);
      }),
    );
  });

  it('a Merkle tree counts the non-empty leaves below a node', () => {
    const tree = new MerkleTree();
    for (const leaf of [0, 1, 15, 16, 255]) tree.toggle(leaf, [1, 2, 3, 4]);
    expect(tree.leavesWithRows(0, 0)).toBe(5);
    expect(tree.leavesWithRows(1, 0)).toBe(3);
    expect(tree.leavesWithRows(1, 1)).toBe(1);
    expect(tree.leavesWithRows(2, 1)).toBe(1);
    expect(tree.leavesWithRows(2, 2)).toBe(0);
  });
});

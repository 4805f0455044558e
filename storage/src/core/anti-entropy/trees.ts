import { DecodeError, latin1, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { type Infer, id, list, struct, varint } from '@circlet/shared/codec/schema.ts';
import type { Words128 } from '@circlet/shared/hash/md5.ts';
import { isEmptyHash, EMPTY_HASH, rowHash, fullHash, xor } from '@circlet/shared/merkle/hash.ts';
import { prefixesOf, type Range, rangeOf } from '@circlet/shared/merkle/range.ts';
import { LEAVES, MerkleTree, TREE_DEPTH } from '@circlet/shared/merkle/tree.ts';
import { VNODES_MAX } from '@circlet/shared/ring/position.ts';
import { decodeRow, type Row } from '../store/row.ts';
import { type Entry, justBefore, type Locator, RING_END, shareUpTo, type Store } from '../store/store.ts';
import { readTrees, writeTrees } from '../store/trees-record.ts';

/**
 * The in-memory Merkle trees of all vnodes. Every row write updates them in the same cycle.
 *
 * A clean stop saves the trees. After any other exit they are rebuilt from the rows, in the background and in
 * ring order. A write behind the build cursor is applied at once; a write ahead of it is picked up by the
 * build.
 *
 * A row that fails its checksum counts as absent, so a peer sees it as missing. A row that becomes corrupt
 * later keeps its old hash until a read or the scrub finds it.
 */
export class Trees {
  private readonly store: Store;
  private readonly vnodes: number;
  private readonly trees = new Map<number, MerkleTree>();
  /** The build cursor: the trees include every row up to here. */
  private built: Locator | undefined;
  isComplete = false;
  /** The state of the copy saved in the store. It is `current` until the next row write. */
  private record: 'none' | 'current' | 'unusable' = 'none';

  constructor(store: Store, vnodes: number) {
    this.store = store;
    this.vnodes = vnodes;
    this.load();
  }

  get progress(): number | undefined {
    return this.isComplete ? undefined : shareUpTo(this.built);
  }

  /** Returns whether the tree includes all rows of the vnode. A vnode is not compared before that. */
  isBuilt(vnode: number): boolean {
    return this.isComplete || (this.built !== undefined && this.built.prefix >= this.endOf(vnode));
  }

  /** Returns the hash of a tree node at level {@link TREE_DEPTH} or above. */
  hash({ vnode, level, index }: Range): Words128 {
    return this.trees.get(vnode)?.hash(level, index) ?? EMPTY_HASH;
  }

  /** Returns a lower bound on the number of rows under a tree node. */
  rowsAtLeast({ vnode, level, index }: Range): number {
    return level > TREE_DEPTH ? 0 : (this.trees.get(vnode)?.leavesWithRows(level, index) ?? 0);
  }

  /** Applies a row write or deletion of the current cycle. */
  changed(at: Locator, before: Row | undefined, after: Row | undefined): void {
    this.invalidateSaved();
    if (!this.isCounted(at)) return;
    const oldHash = before === undefined ? EMPTY_HASH : rowHash(at.prefix, before.digest);
    const newHash = after === undefined ? EMPTY_HASH : rowHash(at.prefix, after.digest);
    this.toggle(at.prefix, xor(oldHash, newHash));
  }

  /** Applies the overwrite of an unreadable row. Its old hash is unknown, so the leaf is recomputed. */
  replaced(at: Locator): void {
    this.invalidateSaved();
    if (this.isCounted(at)) this.recount(rangeOf(at.prefix, TREE_DEPTH, this.vnodes));
  }

  /**
   * Recomputes a leaf from its rows. Returns `short` if the hash was wrong and no corrupt row explains that.
   */
  recount(leaf: Range): 'right' | 'damaged' | 'short' {
    const [first, end] = prefixesOf(leaf, this.vnodes);
    let sum = EMPTY_HASH;
    let hasCorrupt = false;
    for (const entry of this.store.scan('rows', justBefore(first), ROWS_MAX, end)) {
      if (!this.isCounted(entry.at)) continue;
      sum = xor(sum, hashOf(entry));
      hasCorrupt ||= entry.kind === 'corrupt';
    }
    const difference = xor(sum, this.hash(leaf));
    if (isEmptyHash(difference)) return 'right';
    this.toggle(first, difference);
    return hasCorrupt ? 'damaged' : 'short';
  }

  /** Adds the next rows to the trees, and returns them. */
  build(limit: number, bytes = BUILD_BYTES): readonly Entry[] {
    if (this.isComplete) return [];
    const { entries, isAll } = this.store.scanWithin('rows', this.built, {
      entries: limit,
      bytes,
    });
    for (const entry of entries) this.toggle(entry.at.prefix, hashOf(entry));
    const last = entries.at(-1)?.at;
    // Copy the key, which is a view into the scan's buffer.
    if (!isAll && last !== undefined) this.built = { prefix: last.prefix, key: last.key.slice() };
    else this.isComplete = true;
    return entries;
  }

  /** Saves the trees. Call it in the last transaction before a clean stop. */
  save(): void {
    if (!this.isComplete || this.record === 'current') return;
    const writer = new Writer();
    saved.write(writer, { vnodes: this.vnodes, leaves: [...this.leaves()] });
    writeTrees(this.store, writer.finish());
    this.record = 'current';
  }

  private *leaves(): Generator<Infer<typeof savedLeaf>> {
    for (const [vnode, tree] of this.trees) {
      for (let leaf = 0; leaf < LEAVES; leaf++) {
        const hash = tree.hash(TREE_DEPTH, leaf);
        if (!isEmptyHash(hash)) yield { at: vnode * LEAVES + leaf, hash: fullHash(hash) };
      }
    }
  }

  private load(): void {
    const record = readTrees(this.store);
    if (record.length === 0) return;
    const leaves = leavesIn(record, this.vnodes);
    if (leaves === undefined) {
      this.record = 'unusable';
      return;
    }
    for (const { at, hash } of leaves)
      this.tree(Math.floor(at / LEAVES)).toggle(at % LEAVES, rowHash(0, hash));
    this.isComplete = true;
    this.record = 'current';
  }

  /**
   * Invalidates the saved trees in the transaction of the first row write. A restart after a crash must not
   * load trees that miss the write, and another release must not load trees that this one could not read.
   */
  private invalidateSaved(): void {
    if (this.record === 'none') return;
    this.record = 'none';
    writeTrees(this.store, new Uint8Array(0));
  }

  private isCounted(at: Locator): boolean {
    if (this.isComplete) return true;
    return this.built !== undefined && isUpTo(at, this.built);
  }

  private toggle(prefix: number, row: Words128): void {
    if (isEmptyHash(row)) return;
    const { vnode, index } = rangeOf(prefix, TREE_DEPTH, this.vnodes);
    this.tree(vnode).toggle(index, row);
  }

  private tree(vnode: number): MerkleTree {
    let tree = this.trees.get(vnode);
    if (tree === undefined) {
      tree = new MerkleTree();
      this.trees.set(vnode, tree);
    }
    return tree;
  }

  private endOf(vnode: number): number {
    return ((vnode + 1) * RING_END) / this.vnodes;
  }
}

/** Returns the hash of a scanned row. A corrupt row hashes to nothing. */
export function hashOf(entry: Entry): Words128 {
  return entry.kind === 'corrupt' ? EMPTY_HASH : rowHash(entry.at.prefix, decodeRow(entry.value).digest);
}

/**
 * Decodes saved trees. Returns undefined if they are malformed or for another ring, and the trees are then
 * rebuilt.
 */
function leavesIn(record: Uint8Array, vnodes: number): readonly Infer<typeof savedLeaf>[] | undefined {
  try {
    const reader = new Reader(record);
    const { vnodes: savedVnodes, leaves } = saved.read(reader);
    reader.finish();
    const indexes = new Set(leaves.map(({ at }) => at));
    const isValid =
      savedVnodes === vnodes &&
      indexes.size === leaves.length &&
      leaves.every(({ at }) => at < vnodes * LEAVES);
    return isValid ? leaves : undefined;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

export function isUpTo(at: Locator, last: Locator): boolean {
  return at.prefix < last.prefix || (at.prefix === last.prefix && latin1(at.key) <= latin1(last.key));
}

const ROWS_MAX = 2 ** 31;
/** This much is read in a fraction of a millisecond. */
const BUILD_BYTES = 512 * 1024;
const savedLeaf = struct({ at: varint, hash: id(16) });
const saved = struct({ vnodes: varint, leaves: list(savedLeaf, VNODES_MAX * LEAVES) });

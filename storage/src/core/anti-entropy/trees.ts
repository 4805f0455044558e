import { DecodeError, latin1, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { type Infer, id, list, struct, varint } from '@circlet/shared/codec/schema.ts';
import type { Words128 } from '@circlet/shared/hash/md5.ts';
import { isEmptyHash, EMPTY_HASH, rowHash, fullHash, xor } from '@circlet/shared/merkle/hash.ts';
import type { Range } from '@circlet/shared/merkle/range.ts';
import { LEAVES, MerkleTree, TREE_DEPTH } from '@circlet/shared/merkle/tree.ts';
import { VNODES_MAX } from '@circlet/shared/ring/position.ts';
import type { SliceSize } from '../background/job.ts';
import { decodeRow, type Row } from '../store/row.ts';
import {
  cursorAfter,
  type ScanResult,
  type Entry,
  justBefore,
  type Locator,
  RING_END,
  shareUpTo,
  type Store,
  valueBytes,
} from '../store/store.ts';
import { readTrees, writeTrees } from '../store/trees-record.ts';

/** A leaf that is being read again. Like a tree during the build, `sum` follows the writes behind the cursor. */
interface Recount {
  cursor: Locator | undefined;
  sum: Words128;
  hasCorrupt: boolean;
}

/**
 * The in-memory Merkle trees of all vnodes. Every row write updates them in the same cycle.
 *
 * A clean stop saves the trees. After any other exit they are rebuilt from the rows, in the background and in
 * ring order. A write behind the build cursor is applied at once; a write ahead of it is picked up by the
 * build.
 *
 * A row that fails its checksum counts as absent, so a peer sees it as missing. A row that becomes corrupt
 * later keeps its old hash until a read or the scrub finds it. Its leaf is then recounted in slices, because a leaf
 * of a large store has thousands of rows.
 */
export class Trees {
  private readonly store: Store;
  private readonly vnodes: number;
  private readonly trees = new Map<number, MerkleTree>();
  /** The build cursor: the trees include every row up to here. */
  private built: Locator | undefined;
  isComplete = false;
  /** By {@link leafOf}. */
  private readonly recounts = new Map<number, Recount>();
  /** The leaves whose hashes are known to be wrong until their recounts end. */
  private readonly stale = new Set<number>();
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

  get hasStaleLeaves(): boolean {
    return this.stale.size > 0;
  }

  /** Returns whether the tree has all rows of the vnode, and no stale leaf. Otherwise the vnode is not compared. */
  isBuilt(vnode: number): boolean {
    for (const leaf of this.stale) if (Math.floor(leaf / LEAVES) === vnode) return false;
    return this.hasPassed(vnode);
  }

  /** Returns whether the build has read all rows of the vnode. */
  hasPassed(vnode: number): boolean {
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
    this.toggle(at, xor(oldHash, newHash));
  }

  /** Applies the overwrite of an unreadable row. Its old hash is unknown, so the leaf is stale. */
  replaced(at: Locator): void {
    this.invalidateSaved();
    if (!this.isCounted(at)) return;
    const leaf = this.leafOf(at.prefix);
    this.stale.add(leaf);
    this.beginRecount(leaf);
  }

  /** Returns the number of a position's leaf, counted across the whole ring. */
  leafOf(prefix: number): number {
    return Math.floor(prefix / this.leafWidth);
  }

  /** Begins a leaf's recount, or begins it again. The caller drives it with {@link recount}. */
  beginRecount(leaf: number): void {
    this.recounts.set(leaf, { cursor: undefined, sum: EMPTY_HASH, hasCorrupt: this.stale.has(leaf) });
  }

  /**
   * Reads the next rows of these leaves. It corrects each leaf that it finishes, and takes it out of the set. `short`
   * counts those whose hash was wrong although no corrupt row explains that.
   */
  recount(leaves: Set<number>, size: SliceSize): { readonly read: SliceSize; readonly short: number } {
    const read = { rows: 0, bytes: 0 };
    let short = 0;
    for (const leaf of leaves) {
      if (read.rows >= size.rows || read.bytes >= size.bytes) break;
      const recount = this.recounts.get(leaf);
      // Another caller may have finished the leaf.
      if (recount !== undefined) {
        const found = this.store.scanWithin('rows', recount.cursor ?? justBefore(leaf * this.leafWidth), {
          entries: size.rows - read.rows,
          bytes: size.bytes - read.bytes,
          end: (leaf + 1) * this.leafWidth,
        });
        read.rows += Math.max(1, found.entries.length);
        read.bytes += valueBytes(found.entries);
        this.advance(recount, found);
        if (!found.isAll) break;
        if (this.correct(leaf, recount.sum) && !recount.hasCorrupt) short++;
      }
      leaves.delete(leaf);
    }
    return { read, short };
  }

  recountStale(size: SliceSize): SliceSize {
    return this.recount(this.stale, size).read;
  }

  private advance(recount: Recount, found: ScanResult): void {
    for (const entry of found.entries) {
      if (this.isCounted(entry.at)) recount.sum = xor(recount.sum, hashOf(entry));
      recount.hasCorrupt ||= entry.kind === 'corrupt';
    }
    recount.cursor = cursorAfter(found);
  }

  /** Ends a leaf's recount, and returns whether its hash was wrong. */
  private correct(leaf: number, sum: Words128): boolean {
    this.recounts.delete(leaf);
    this.stale.delete(leaf);
    const tree = this.tree(Math.floor(leaf / LEAVES));
    const difference = xor(sum, tree.hash(TREE_DEPTH, leaf % LEAVES));
    tree.toggle(leaf % LEAVES, difference);
    return !isEmptyHash(difference);
  }

  /** Adds the next rows to the trees, and returns them. */
  build(limit: number, bytes = BUILD_BYTES): ScanResult {
    if (this.isComplete) return { entries: [], isAll: true };
    const found = this.store.scanWithin('rows', this.built, { entries: limit, bytes });
    for (const entry of found.entries) this.toggle(entry.at, hashOf(entry));
    if (found.isAll) this.isComplete = true;
    else this.built = cursorAfter(found);
    return found;
  }

  /** Saves the trees. Call it in the last transaction before a clean stop. */
  save(): void {
    if (!this.isComplete || this.record === 'current') return;
    // No request waits any more, and without saved trees the next start would read all rows.
    this.recountStale(RECOUNT_AT_STOP);
    if (this.hasStaleLeaves) return;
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

  private toggle(at: Locator, row: Words128): void {
    if (isEmptyHash(row)) return;
    const leaf = this.leafOf(at.prefix);
    this.tree(Math.floor(leaf / LEAVES)).toggle(leaf % LEAVES, row);
    const recount = this.recounts.get(leaf);
    if (recount?.cursor !== undefined && isUpTo(at, recount.cursor)) recount.sum = xor(recount.sum, row);
  }

  private get leafWidth(): number {
    return RING_END / this.vnodes / LEAVES;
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

/** A few leaves, which take a few seconds if they are not cached. */
export const RECOUNT_AT_STOP: SliceSize = { rows: 16_384, bytes: 16 * 2 ** 20 };
/** This much is read in a fraction of a millisecond. */
const BUILD_BYTES = 512 * 1024;
const savedLeaf = struct({ at: varint, hash: id(16) });
const saved = struct({ vnodes: varint, leaves: list(savedLeaf, VNODES_MAX * LEAVES) });

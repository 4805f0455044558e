import type { Words128 } from '@circlet/shared/hash/md5.ts';
import { isEmptyHash, EMPTY_HASH, xor } from '@circlet/shared/merkle/hash.ts';
import { type Range, wholeVnode } from '@circlet/shared/merkle/range.ts';
import { LEAVES, TREE_DEPTH } from '@circlet/shared/merkle/tree.ts';
import type { Now } from '@circlet/shared/host/machine.ts';
import { hasDamagedValue, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { isPrunable } from '@circlet/shared/causality/prune.ts';
import { decodeRow, type Row, stateOf } from '../store/row.ts';
import { cursorAfter, type Entry, type Locator, shareUpTo, type Store, valueBytes } from '../store/store.ts';
import type { SliceSize } from '../background/job.ts';
import { hashOf, type Trees } from '../anti-entropy/trees.ts';

export interface ScrubFindings {
  /** Positions of rows that fail their checksum, that replaced such a row and may be incomplete, or that have a damaged value. */
  readonly suspects: readonly number[];
  /** The number of leaves that lack rows which the tree still counts, with no corrupt row to explain it. */
  readonly vanished: number;
  /** Rows that are missing from the key index, so that listings would omit them. */
  readonly unindexed: readonly Locator[];
  readonly read: SliceSize;
}

/** Whether a reap round would remove something from a row now. */
type HasGarbage = (at: Locator, state: KeyState, nowMs: number) => boolean;
export type OnRow = (at: Locator, row: Row) => void;

/**
 * Rereads every row, slowly and in ring order, to find silent corruption. The store verifies the checksum of
 * each row that it reads. The scrub also compares the rows with the Merkle tree, because a page that SQLite
 * loses takes its rows with it and leaves nothing to fail a checksum.
 */
export class Scrub {
  private readonly store: Store;
  private readonly trees: Trees;
  private readonly vnodes: number;
  private readonly hasGarbage: HasGarbage;
  private readonly onRow: OnRow | undefined;
  /** The position of the current pass, or undefined between passes. */
  private cursor: Locator | undefined;
  /** The leaf to read next, numbered across the whole ring. */
  private next = 0;
  /** The sum of that leaf up to the cursor. */
  private partialSum: Words128 = EMPTY_HASH;
  /**
   * The leaves whose sums differed from the trees. A sum taken over several slices proves nothing, because rows may
   * have been written or corrupted in between. So the pass waits for a recount, which follows the writes.
   */
  private readonly doubted = new Set<number>();
  private passBeganMs = Number.NEGATIVE_INFINITY;
  private hasFinishedPass = false;
  /** Rows with something to reap, in the last complete pass and in the current one. */
  private reapableLastPass = 0;
  private reapableThisPass = 0;

  constructor(
    store: Store,
    trees: Trees,
    vnodes: number,
    hasGarbage: HasGarbage = (_, state, nowMs) => isPrunable(state, nowMs),
    onRow?: OnRow,
  ) {
    this.onRow = onRow;
    this.hasGarbage = hasGarbage;
    this.store = store;
    this.trees = trees;
    this.vnodes = vnodes;
  }

  /** The number of rows from which a reap round would prune something. */
  get reapableRows(): number {
    return Math.max(this.reapableLastPass, this.reapableThisPass);
  }

  get progress(): number | undefined {
    return this.cursor && shareUpTo(this.cursor);
  }

  /** Returns what the scrub may read in the next second, or undefined while it rests between passes. */
  quota(rows: number, monoMs: number): SliceSize | undefined {
    return this.isResting(monoMs) ? undefined : { rows, bytes: bytesFor(rows) };
  }

  /** A pass includes the recounts that follow its last row. */
  get isInPass(): boolean {
    return this.cursor !== undefined || this.doubted.size > 0;
  }

  private isResting(monoMs: number): boolean {
    return !this.isInPass && monoMs - this.passBeganMs < PASS_MS_MIN;
  }

  /** The vnodes that the first pass has yet to finish. */
  get unverifiedVnodes(): number {
    return this.hasFinishedPass
      ? Math.min(1, this.doubted.size)
      : this.vnodes - Math.floor(this.next / LEAVES);
  }

  /**
   * Verifies the next rows, or recounts leaves that seem wrong. Does nothing if the last pass began
   * recently.
   */
  runSlice(limit: number, { monoMs, wallMs }: Now, bytes = bytesFor(limit)): ScrubFindings {
    if (this.isResting(monoMs)) return NOTHING_FOUND;
    if (this.doubted.size > 0) {
      const { read, short } = this.trees.recount(this.doubted, { rows: limit, bytes });
      return { ...NOTHING_FOUND, vanished: short, read };
    }
    if (this.cursor === undefined) this.passBeganMs = monoMs;
    const found = this.store.scanWithin('rows', this.cursor, { entries: limit, bytes });
    const { entries, isAll } = found;
    const suspects: number[] = [];
    for (const entry of entries) {
      const isSound = entry.kind === 'found' && this.visit(entry.at, decodeRow(entry.value), wallMs);
      if (!isSound) suspects.push(entry.at.prefix);
    }
    if (isAll) {
      this.hasFinishedPass = true;
      this.reapableLastPass = this.reapableThisPass;
      this.reapableThisPass = 0;
    }
    const last = cursorAfter(found);
    const end = last === undefined ? this.leaves : this.trees.leafOf(last.prefix);
    const sums = this.sum(entries);
    this.compare(sums, end);
    this.cursor = last;
    this.next = last === undefined ? 0 : end;
    this.partialSum = (last && sums.get(end)) ?? EMPTY_HASH;
    // A scan goes from row to row. A lookup also verifies the B-tree path from the root to each row.
    for (const { at } of entries) this.store.get('rows', at);
    const unindexed = entries.filter((entry) => entry.kind === 'found' && !this.store.isIndexed(entry.at));
    return {
      suspects,
      vanished: 0,
      unindexed: unindexed.map(({ at }) => at),
      read: { rows: entries.length, bytes: valueBytes(entries) },
    };
  }

  /** Returns false if the row needs repair. */
  private visit(at: Locator, row: Row, wallMs: number): boolean {
    const state = stateOf(row);
    if (this.hasGarbage(at, state, wallMs)) this.reapableThisPass++;
    this.onRow?.(at, row);
    return row.suspectSince === undefined && !hasDamagedValue(state);
  }

  private sum(entries: readonly Entry[]): ReadonlyMap<number, Words128> {
    const sums = new Map([[this.next, this.partialSum]]);
    for (const entry of entries) {
      const leaf = this.trees.leafOf(entry.at.prefix);
      sums.set(leaf, xor(sums.get(leaf) ?? EMPTY_HASH, hashOf(entry)));
    }
    return sums;
  }

  /**
   * Compares the leaves from `next` up to `end` with the trees. It goes by vnode, because most vnodes match
   * as a whole.
   */
  private compare(sums: ReadonlyMap<number, Words128>, end: number): void {
    const vnodes = new Map<number, Words128>();
    for (const [leaf, hash] of sums) {
      const vnode = Math.floor(leaf / LEAVES);
      vnodes.set(vnode, xor(vnodes.get(vnode) ?? EMPTY_HASH, hash));
    }
    for (let at = this.next; at < end;) {
      const vnode = Math.floor(at / LEAVES);
      const until = Math.min(end, (vnode + 1) * LEAVES);
      const coversVnode = until - at === LEAVES;
      const difference = xor(vnodes.get(vnode) ?? EMPTY_HASH, this.trees.hash(wholeVnode(vnode)));
      if (this.trees.hasPassed(vnode) && !(coversVnode && isEmptyHash(difference))) {
        for (let leaf = at; leaf < until; leaf++) {
          if (isEmptyHash(xor(sums.get(leaf) ?? EMPTY_HASH, this.trees.hash(this.leaf(leaf))))) continue;
          this.doubted.add(leaf);
          this.trees.beginRecount(leaf);
        }
      }
      at = until;
    }
  }

  private get leaves(): number {
    return this.vnodes * LEAVES;
  }

  private leaf(at: number): Range {
    return { vnode: Math.floor(at / LEAVES), level: TREE_DEPTH, index: at % LEAVES };
  }
}

/** Returns whether a row needs repair: it is corrupt, or it replaced a corrupt row. */
export function isSuspect(entry: Entry): boolean {
  return entry.kind === 'corrupt' || decodeRow(entry.value).suspectSince !== undefined;
}

/** The minimum duration of a pass, so that a small store is not reread constantly. */
const PASS_MS_MIN = 60_000;
/**
 * Large rows are scrubbed more slowly: 500 rows of 400 kB a second would saturate the disk and the thread.
 */
const SLICE_BYTES_MIN = 1024 * 1024;
const BYTES_PER_ROW = 2 * 1024;
const bytesFor = (rows: number): number => Math.max(SLICE_BYTES_MIN, rows * BYTES_PER_ROW);
const NOTHING_FOUND: ScrubFindings = {
  suspects: [],
  vanished: 0,
  unindexed: [],
  read: { rows: 0, bytes: 0 },
};

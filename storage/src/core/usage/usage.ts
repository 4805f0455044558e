import { DecodeError, latin1, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { id, struct } from '@circlet/shared/codec/schema.ts';
import { EMPTY_HASH, fullHash, isEmptyHash, xor } from '@circlet/shared/merkle/hash.ts';
import { wholeVnode } from '@circlet/shared/merkle/range.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import {
  USAGE_PAGE_BUCKETS,
  type UsagePage,
  WHOLE_SHARE,
} from '@circlet/shared/protocol/operator-node/usage.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { isUpTo, type Trees } from '../anti-entropy/trees.ts';
import type { Cycle } from '../effects.ts';
import { decodeRow, type Row } from '../store/row.ts';
import {
  cursorAfter,
  type Locator,
  type ScanResult,
  shareUpTo,
  type Store,
  valueBytes,
} from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { BucketCounts, snapshotSchema } from './bucket-counts.ts';
import { liveValueOf } from './live-value.ts';

/**
 * `counting`: the counts include the rows up to the cursor. `withTrees`: that is the cursor of the trees' build, whose
 * rows are passed on. `lost`: the counts were wrong, and are taken again later.
 */
type Progress =
  | { readonly kind: 'done' }
  | { readonly kind: 'counting'; readonly withTrees: boolean; readonly cursor: Locator | undefined }
  | { readonly kind: 'lost'; readonly recountAtMs: number };

/**
 * Counts the live keys and value bytes in this node's rows, by bucket. Like the Merkle trees, the counts are updated
 * by every row write, saved by a clean stop, and otherwise rebuilt in the background.
 *
 * The saved counts name the trees that they belong to. So they need no invalidation, and are recognised as outdated
 * even after a release that does not know them has changed the rows.
 */
export class Usage {
  private readonly store: Store;
  private readonly trees: Trees;
  private readonly generation: string;
  private readonly vnodes: number;
  private counts: BucketCounts;
  private progress: Progress = { kind: 'done' };

  /** `trees` must not be partly built, unless `isWithTrees` is false. */
  constructor(store: Store, trees: Trees, ring: Ring, wallMs: number, isWithTrees: boolean) {
    this.store = store;
    this.trees = trees;
    this.generation = ring.topology.generation;
    this.vnodes = ring.vnodes;
    const loaded = trees.isComplete ? this.load() : undefined;
    this.counts = loaded ?? new BucketCounts(wallMs);
    if (loaded === undefined && store.count('rows') > 0)
      this.progress = { kind: 'counting', withTrees: isWithTrees && !trees.isComplete, cursor: undefined };
  }

  /** Returns the counts for a new topology: these, unless it is of another generation of the cluster. */
  static adopt(before: Usage | undefined, store: Store, trees: Trees, ring: Ring, wallMs: number): Usage {
    const hasNewTrees = before?.trees !== trees;
    if (before !== undefined && !hasNewTrees && before.generation === ring.topology.generation) return before;
    return new Usage(store, trees, ring, wallMs, hasNewTrees);
  }

  /** Undefined until all rows are counted. */
  get liveKeys(): number | undefined {
    return this.progress.kind === 'done' ? this.counts.keys : undefined;
  }

  /** The share of the rows that a count has passed, unless none runs or the build of the trees does it. */
  get recounted(): number | undefined {
    const { progress } = this;
    return progress.kind === 'counting' && !progress.withTrees ? shareUpTo(progress.cursor) : undefined;
  }

  /** Applies a row write or deletion of the current cycle. */
  changed(at: Locator, before: Row | undefined, after: Row | undefined): void {
    if (!this.isCounted(at) || isInternal(at.key)) return;
    const old = before && liveValueOf(at.key, before.state, this.generation);
    const next = after && liveValueOf(at.key, after.state, this.generation);
    if (old?.bytes === next?.bytes && old?.expiresAtMs === next?.expiresAtMs) return;
    const name = bucketOf(at.key);
    if (next !== undefined) this.counts.add(name, next);
    if (old !== undefined) this.counts.remove(name, old);
  }

  /** Applies the overwrite of an unreadable row. What the row had added to the counts is unknown. */
  replaced(at: Locator, { now }: Cycle): void {
    if (this.isCounted(at)) this.discard(now.monoMs);
  }

  /** Gives up counts that no longer match the rows. */
  discard(monoMs: number): void {
    this.progress = { kind: 'lost', recountAtMs: monoMs + RECOUNT_DELAY_MS };
  }

  /** Takes the rows that the build of the trees has just read. */
  onTreeRows(rows: ScanResult): void {
    if (this.progress.kind === 'counting' && this.progress.withTrees) this.count(rows, true);
  }

  /** Runs once a second. */
  tick(cycle: Cycle): void {
    const { monoMs, wallMs } = cycle.now;
    if (this.progress.kind === 'lost') {
      if (monoMs < this.progress.recountAtMs) return;
      this.counts = new BucketCounts(wallMs);
      this.progress = { kind: 'counting', withTrees: false, cursor: undefined };
    }
    // A clock that was far behind made short TTLs look long, and such keys would leave the counts hours late.
    if (this.counts.hasSlots && wallMs - this.counts.nowSeconds * 1000 > CLOCK_STEP_MS) this.discard(monoMs);
    this.counts.advance(wallMs);
    // The clock was set back, so keys that have left the counts may be live.
    if (Math.max(0, wallMs) + CLOCK_ERROR_MS < this.counts.nowSeconds * 1000) this.discard(monoMs);
  }

  /** Returns the counts of the buckets after `after`, for the node `name` of the ring. */
  page(after: string, ring: Ring, name: string): UsagePage {
    if (this.progress.kind !== 'done') return UNKNOWN_USAGE;
    const buckets = this.counts.page(after, USAGE_PAGE_BUCKETS);
    return {
      isKnown: true,
      isCapped: this.counts.isCapped,
      ownedShare: this.ownedShare(ring, name),
      buckets,
    };
  }

  /** Saves the counts. Call it in the last transaction before a clean stop. */
  save(): void {
    if (this.store.readOnly || this.progress.kind !== 'done' || !this.trees.isComplete) return;
    const writer = new Writer();
    saved.write(writer, {
      generation: this.generation,
      rows: this.hashOfRows(),
      counts: this.counts.snapshot(),
    });
    if (this.hasIntents) writer.u8(COUNTS_INTENTS);
    this.store.writeMeta(RECORD, writer.finish());
  }

  private load(): BucketCounts | undefined {
    const record = this.store.readDerived(RECORD);
    if (record === undefined) return undefined;
    try {
      const reader = new Reader(record);
      const { generation, rows, counts } = saved.read(reader);
      if (this.hasIntents && reader.u8() !== COUNTS_INTENTS) return undefined;
      reader.finish();
      const isCurrent = generation === this.generation && rows === this.hashOfRows();
      return isCurrent ? BucketCounts.restore(counts) : undefined;
    } catch (error) {
      // A later release may have saved another format.
      if (!(error instanceof DecodeError)) throw error;
      return undefined;
    }
  }

  private get hasIntents(): boolean {
    return this.store.indexedIntents().length > 0;
  }

  private hashOfRows(): string {
    let hash = EMPTY_HASH;
    for (let vnode = 0; vnode < this.vnodes; vnode++) hash = xor(hash, this.trees.hash(wholeVnode(vnode)));
    return fullHash(hash);
  }

  /** Estimates the share from the leaves that have rows. Outside a move and its cleanup it is exact. */
  private ownedShare(ring: Ring, name: string): number {
    const all = Array.from({ length: this.vnodes }, (_, vnode) => wholeVnode(vnode));
    const others = all.filter(
      (each) => !ring.isOwner(each.vnode, name) && !isEmptyHash(this.trees.hash(each)),
    );
    if (others.length === 0) return WHOLE_SHARE;
    const rowsIn = (ranges: typeof all) =>
      ranges.reduce((sum, each) => sum + this.trees.rowsAtLeast(each), 0);
    return Math.round(WHOLE_SHARE * (1 - rowsIn(others) / rowsIn(all)));
  }

  countNext({ rows, bytes }: SliceSize): Work | undefined {
    if (this.progress.kind !== 'counting') return undefined;
    const scanned = this.store.scanWithin('rows', this.progress.cursor, { entries: rows, bytes });
    this.count(scanned, false);
    return { rows: scanned.entries.length, bytes: valueBytes(scanned.entries) };
  }

  private count(found: ScanResult, withTrees: boolean): void {
    for (const entry of found.entries) {
      const { key } = entry.at;
      if (entry.kind === 'corrupt' || isInternal(key)) continue;
      const value = liveValueOf(key, decodeRow(entry.value).state, this.generation);
      if (value !== undefined) this.counts.add(bucketOf(key), value);
    }
    const cursor = cursorAfter(found);
    this.progress = cursor === undefined ? { kind: 'done' } : { kind: 'counting', withTrees, cursor };
  }

  private isCounted(at: Locator): boolean {
    const { progress } = this;
    if (progress.kind !== 'counting') return progress.kind === 'done';
    return progress.cursor !== undefined && isUpTo(at, progress.cursor);
  }
}

export const UNKNOWN_USAGE: UsagePage = { isKnown: false, isCapped: false, ownedShare: 0, buckets: [] };

const bucketOf = (key: FullKey): string => latin1(key, 1, 1 + (key[0] ?? 0));

/** The bucket of the cluster's own keys begins with NUL, which no client's does. */
export const isInternal = (key: FullKey): boolean => key[1] === 0;

/** Corrupt rows come in groups, and one count should follow the repair of them all. */
const RECOUNT_DELAY_MS = 10_000;
/** A smaller step keeps an expired key in the counts for two more minutes at most. */
const CLOCK_STEP_MS = 3_600_000;
const RECORD = 'usage';
/** Ends the record of a store with intents. 0.3.0 does not count such rows, so neither release may load the other's counts. */
const COUNTS_INTENTS = 1;
const saved = struct({ generation: id(16), rows: id(16), counts: snapshotSchema });

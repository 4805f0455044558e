import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { isEmptyHash } from '@circlet/shared/merkle/hash.ts';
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
  type Entry,
  type Locator,
  type ScanResult,
  shareUpTo,
  type Store,
  valueBytes,
} from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { BucketCounts, type CountChange } from './bucket-counts.ts';
import { liveValueOf } from './live-value.ts';

/**
 * `counting`: the counts include the rows up to the cursor. `withTrees`: that is the cursor of the trees' build, whose
 * rows are passed on. `lost`: the counts were wrong, and are taken again later.
 */
type Progress =
  | { readonly kind: 'done' }
  | { readonly kind: 'counting'; readonly withTrees: boolean; readonly cursor: Locator | undefined }
  | { readonly kind: 'lost'; readonly recountAtMs: number };

interface Start {
  readonly counts?: BucketCounts | undefined;
  readonly withTrees?: boolean;
}

/**
 * Counts the live keys and value bytes in this node's rows, by bucket. Like the Merkle trees, the counts are updated
 * by every row write, kept across restarts by `summary/summary.ts`, and otherwise rebuilt in the background.
 */
export class Usage {
  readonly generation: string;
  private readonly store: Store;
  private counts: BucketCounts;
  private progress: Progress = { kind: 'done' };

  /** Without `counts`, it counts the rows. `withTrees` says that a build of the trees is about to read them all. */
  constructor(store: Store, ring: Ring, wallMs: number, { counts, withTrees = false }: Start = {}) {
    this.store = store;
    this.generation = ring.topology.generation;
    const kept = counts?.advanceUnlessStepped(wallMs) ? counts : undefined;
    this.counts = kept ?? new BucketCounts(wallMs);
    if (kept === undefined && store.count('rows') > 0)
      this.progress = { kind: 'counting', withTrees, cursor: undefined };
  }

  /** Whether all rows are counted. */
  get isKnown(): boolean {
    return this.progress.kind === 'done';
  }

  get liveKeys(): number | undefined {
    return this.isKnown ? this.counts.keys : undefined;
  }

  /** The time up to which keys have expired from the counts. */
  get nowSeconds(): number {
    return this.counts.nowSeconds;
  }

  get hasExpiries(): boolean {
    return this.counts.hasSlots;
  }

  snapshot(): ReturnType<BucketCounts['snapshot']> | undefined {
    return this.isKnown ? this.counts.snapshot() : undefined;
  }

  /** The share of the rows that a count has passed, unless none runs or the build of the trees does it. */
  get recounted(): number | undefined {
    const { progress } = this;
    return progress.kind === 'counting' && !progress.withTrees ? shareUpTo(progress.cursor) : undefined;
  }

  /** Applies a row write or deletion of the current cycle. Returns its effect on the counts, if it has one. */
  changed(at: Locator, before: Row | undefined, after: Row | undefined): CountChange | undefined {
    if (!this.isCounted(at) || isInternal(at.key)) return undefined;
    const old = before && liveValueOf(at.key, before.state, this.generation);
    const next = after && liveValueOf(at.key, after.state, this.generation);
    if (old?.bytes === next?.bytes && old?.expiresAtMs === next?.expiresAtMs) return undefined;
    const change = { bucket: bucketOf(at.key), old, next };
    this.counts.replace(change);
    return change;
  }

  /** Applies the overwrite of an unreadable row. What the row had added to the counts is unknown. */
  replaced(at: Locator, monoMs: number): void {
    if (this.isCounted(at)) this.discard(monoMs);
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
    if (!this.counts.advanceUnlessStepped(wallMs)) this.discard(monoMs);
    // The clock was set back, so keys that have left the counts may be live.
    if (Math.max(0, wallMs) + CLOCK_ERROR_MS < this.counts.nowSeconds * 1000) this.discard(monoMs);
  }

  /** Returns the counts of the buckets after `after`, for the node `name` of the ring. */
  page(after: string, ring: Ring, name: string, trees: Trees, limit = USAGE_PAGE_BUCKETS): UsagePage {
    if (this.progress.kind !== 'done') return UNKNOWN_USAGE;
    const buckets = this.counts.page(after, Math.min(limit, USAGE_PAGE_BUCKETS));
    return {
      isKnown: true,
      isCapped: this.counts.isCapped,
      ownedShare: ownedShare(ring, name, trees),
      buckets,
    };
  }

  countNext({ rows, bytes }: SliceSize, onScanned?: (entries: readonly Entry[]) => void): Work | undefined {
    if (this.progress.kind !== 'counting') return undefined;
    const scanned = this.store.scanWithin('rows', this.progress.cursor, { entries: rows, bytes });
    onScanned?.(scanned.entries);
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

/** Estimates the share from the leaves that have rows. Outside a move and its cleanup it is exact. */
function ownedShare(ring: Ring, name: string, trees: Trees): number {
  const all = Array.from({ length: ring.vnodes }, (_, vnode) => wholeVnode(vnode));
  const others = all.filter((each) => !ring.isOwner(each.vnode, name) && !isEmptyHash(trees.hash(each)));
  if (others.length === 0) return WHOLE_SHARE;
  const rowsIn = (ranges: typeof all) => ranges.reduce((sum, each) => sum + trees.rowsAtLeast(each), 0);
  return Math.round(WHOLE_SHARE * (1 - rowsIn(others) / rowsIn(all)));
}

export const UNKNOWN_USAGE: UsagePage = { isKnown: false, isCapped: false, ownedShare: 0, buckets: [] };

const bucketOf = (key: FullKey): string => latin1(key, 1, 1 + (key[0] ?? 0));

/** The bucket of the cluster's own keys begins with NUL, which no client's does. */
export const isInternal = (key: FullKey): boolean => key[1] === 0;

/** Corrupt rows come in groups, and one count should follow the repair of them all. */
const RECOUNT_DELAY_MS = 10_000;

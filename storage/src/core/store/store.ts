import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { MetaName } from './meta-names.ts';

/**
 * The synchronous store of one storage node. Every engine passes `testing/store-conformance.ts`. A store has
 * one user and one thread. The host wraps each commit group in a transaction, so `get` sees the group's
 * uncommitted writes.
 */
export interface Store {
  /** The disk id: 128 random bits drawn when the store was created, in lower-case hex. */
  readonly disk: string;
  /** True while even the reserve is used up, or the store's files are missing: reads work, and writes would fail. */
  readonly readOnly: boolean;
  /** A store without room for values is full. Unless it is read-only, it still takes writes that need no lasting space. */
  hasRoomFor(use: SpaceUse): boolean;

  get(table: Table, at: Locator): Lookup;
  /** Returns about how many bytes `get` would load, if that exceeds `bytesMax`, without loading them. */
  sizeAbove(table: Table, at: Locator, bytesMax: number): number | undefined;
  /** Copies the key and the value: the caller may reuse their memory. */
  put(table: Table, at: Locator, value: Uint8Array): void;
  delete(table: Table, at: Locator): void;
  /**
   * Returns at most `limit` entries in (prefix, key) order, starting after `after`, with prefixes below
   * `end`.
   */
  scan(table: Table, after: Locator | undefined, limit: number, end?: number): readonly Entry[];
  /**
   * Scans like `scan`, but does a bounded amount of work. It has a byte limit, because a few hundred rows can take hundreds
   * of megabytes. It may also end among deleted entries, without having found any. Go on at {@link cursorAfter}.
   */
  scanWithin(table: Table, after: Locator | undefined, limits: ScanLimits): ScanResult;
  /** Returns the rows with this prefix, as a scan would. An engine has it if its scans cost more than its lookups. */
  rowsAt?(prefix: number): readonly Entry[];
  /**
   * Returns at most `limit` keys of the key index in byte order, from `from` up to but excluding `end`. With
   * `reverse`, it begins at the top of that range and descends. The index covers the `rows` table, and may still
   * list a key whose row is gone.
   */
  scanKeys(from: Uint8Array, end: Uint8Array, limit: number, reverse?: boolean): readonly Locator[];
  /**
   * Returns a key between `from` and `end` beyond which `scanKeys` would pass over too many deleted keys, if there is one.
   * A caller on a node's thread scans only that far.
   */
  stopInKeys?(from: Uint8Array, end: Uint8Array, reverse: boolean): Uint8Array | undefined;
  /**
   * Returns whether the key index has this key. The index has no checksums, so this is how a lost entry is
   * detected.
   */
  isIndexed(at: Locator): boolean;
  /** Restores a key that is missing from the key index. */
  reindex(at: Locator): void;
  /** Enters a row into the index of those that have a transaction's intent, or takes it out. */
  indexIntent(at: Locator, hasIntent: boolean): void;
  /** Returns the keys in that index. It has no checksums, and an earlier release changes rows without updating it. */
  indexedIntents(): readonly FullKey[];
  /** Returns the number of entries in the table, without reading them. */
  count(table: Table): number;
  /** The share of the ring that the count of rows covers, if the store counts them only after it has opened. */
  readonly countedShare?: number;
  /** How far such a store has counted, unless it knows the count to be wrong. */
  readonly rowCount?: RowCount | undefined;
  /** Gives such a store the `rowCount` that it had after its last row write. */
  resumeCount?(count: RowCount): void;
  /** Tells a store that rows have vanished from it, so that it counts them again in the background. */
  recountRows?(): void;
  /** Returns the bytes that the contents take on disk. The file may be larger. */
  bytes(): number;
  /** Asks an engine that keeps deleted entries in its files to remove them soon. Call it beside a write. */
  purge?(): void;

  /** Reads a metadata record. Throws if it is corrupt, because nothing else in the store can replace it. */
  readMeta(name: string): Uint8Array | undefined;
  /** Reads a metadata record that can be rebuilt from the tables. A corrupt one reads as absent. */
  readDerived(name: string): Uint8Array | undefined;
  writeMeta(name: MetaName, value: Uint8Array): void;
  /**
   * Replaces a block of the redo log (`summary/redo-log.ts`), or adds the next one. Many row writes replace the same block, so the
   * store may call `encode` as late as the commit. It returns at most {@link LOG_BLOCK_BYTES}. Like a row, a block does not make its
   * commit sync at once.
   */
  writeLog(index: number, encode: () => Uint8Array): void;
  /** Returns the committed blocks in the order of their indexes. */
  readLog(): readonly (Uint8Array | 'corrupt')[];

  /**
   * True if the last acknowledged commits may be missing, with no trace of what they held. It stays true
   * until `markRecovered`, which is called in the cycle that completes their recovery from peers.
   */
  readonly mayHaveLostCommits: boolean;
  markRecovered(): void;

  begin(): void;
  /** Makes the transaction durable, or throws. */
  commit(): void;
  rollback(): void;
  close(): void;
}

/** Eight such blocks fill a page of SQLite. */
export const LOG_BLOCK_BYTES = 490;

/** The number of rows with prefixes up to `to`. */
export interface RowCount {
  readonly rows: number;
  readonly to: number;
}

/**
 * What takes space, in the order in which a filling store refuses it: new values and hints, copies of what another
 * node has stored, and tombstones.
 */
export type SpaceUse = 'values' | 'copies' | 'deletes';

/** A commit that reads already see, but that a power cut can still undo. It wrote only rows and hints. */
export interface UnsyncedCommit {
  /** The prefixes of the entries that it wrote or deleted. */
  readonly prefixes: readonly number[];
  /** Makes it durable on another thread. `error` is undefined if that succeeded. */
  syncInBackground(done: (error: unknown) => void): void;
  /** Makes it durable now, or throws. */
  sync(): void;
}

/**
 * The metadata records that hold what this node has agreed to. Engines must preserve them even if a corrupt
 * WAL loses commits.
 */
export const MIRRORED_RECORDS: readonly string[] = ['topology', 'epoch_vote'];

/**
 * The store is intact but too old to rejoin the cluster. The node should start with an empty store instead.
 */
export class StoreOutdated extends Error {
  override name = 'StoreOutdated';
}

/** `rows` holds this node's replicas; `hints` holds writes that it keeps for other owners. */
export type Table = 'rows' | 'hints';

export interface Locator {
  /** The top 52 bits of the key's ring position. Entries are stored in ring order. */
  readonly prefix: number;
  readonly key: FullKey;
}

/** `corrupt` means that an entry exists but fails its checksum. It must never be treated as absent. */
export type Lookup =
  | { readonly kind: 'absent' }
  | { readonly kind: 'corrupt' }
  | { readonly kind: 'found'; readonly value: Uint8Array };

export type Entry =
  | { readonly kind: 'found'; readonly at: Locator; readonly value: Uint8Array }
  | { readonly kind: 'corrupt'; readonly at: Locator };

/** The limits of one scan. It ends with the entry that reaches a limit. */
export interface ScanLimits {
  readonly entries: number;
  /** The total size of the values. A corrupt entry counts as 0. */
  readonly bytes: number;
  /** The exclusive upper bound of the prefixes. */
  readonly end?: number;
}

export interface ScanResult {
  readonly entries: readonly Entry[];
  /** True if no limit was reached, so no entries follow. A short result alone does not imply that. */
  readonly isAll: boolean;
  /** The deleted entry at which the scan has ended, if it has passed over too many (`scan-stops.ts`). */
  readonly stoppedAt?: Locator;
}

/** Returns the `after` argument with which a scan goes on, or undefined if it has ended. */
export function cursorAfter({ entries, isAll, stoppedAt }: ScanResult): Locator | undefined {
  const last = isAll ? undefined : (stoppedAt ?? entries.at(-1)?.at);
  // The key can be a view into the scan's buffer, which the cursor outlives.
  return last && { prefix: last.prefix, key: last.key.slice() };
}

/** The end of the ring: greater than every prefix. */
export const RING_END = 2 ** 52;
/** Greater than any full key, whose first byte is a length. */
const AFTER_ALL = Uint8Array.of(0xff);

/** Returns the `after` argument for a scan that starts at this prefix. */
export function justBefore(prefix: number): Locator | undefined {
  return prefix === 0 ? undefined : { prefix: prefix - 1, key: AFTER_ALL };
}

/** Returns the share of the ring that a scan has passed. A node's rows are spread about evenly over it. */
export function shareUpTo(cursor: Locator | undefined): number {
  return (cursor?.prefix ?? 0) / RING_END;
}

export function valueBytes(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.kind === 'found' ? entry.value.length : 0), 0);
}

export const ABSENT: Lookup = { kind: 'absent' };
export const CORRUPT: Lookup = { kind: 'corrupt' };

import type { FullKey } from '@circlet/shared/ring/key.ts';

/**
 * The synchronous store of one storage pod. Every engine passes `store.case.ts`. One owner, one thread; the host
 * wraps each turn in a transaction, so what `get` returns includes what the turn has put.
 */
export interface Store {
  /** 128 random bits drawn when the store was created, lower-case hex. */
  readonly disk: string;
  /** The disk is full: reads work, writes would not. */
  readonly readOnly: boolean;

  get(table: Table, at: Locator): Lookup;
  /** About how many bytes `get` would load, if that is more than `bytesMax`. It does not load them. */
  sizeAbove(table: Table, at: Locator, bytesMax: number): number | undefined;
  put(table: Table, at: Locator, value: Uint8Array): void;
  delete(table: Table, at: Locator): void;
  /** At most `limit` entries in (prefix, key) order, starting behind `after`, of prefixes below `end`. */
  scan(table: Table, after: Locator | undefined, limit: number, end?: number): readonly Entry[];
  /** The same, and no more than so many bytes: a few hundred rows can be a few hundred megabytes. */
  scanWithin(table: Table, after: Locator | undefined, limits: Limits): Part;
  /**
   * The keys that have rows, in the order of their bytes: from one byte string on and below another, at most `limit`. The row of one
   * that was damaged may be gone.
   */
  names(from: Uint8Array, end: Uint8Array, limit: number): readonly Locator[];
  /** Whether `names` has this key. No checksum covers them, so this is how it shows that a disk has lost one. */
  isNamed(at: Locator): boolean;
  /** Gives it back, where a disk has gone wrong. */
  name(at: Locator): void;
  /** Rows in the table, without reading them. */
  count(table: Table): number;
  /** What everything in it takes on disk, bytes: the file may be larger. */
  bytes(): number;

  /** Throws when the record is damaged: nothing else in the store says what it said. */
  readMeta(name: string): Uint8Array | undefined;
  /** Of a record that can be made again from the tables: a damaged one is none. */
  readDerived(name: string): Uint8Array | undefined;
  writeMeta(name: string, value: Uint8Array): void;

  /**
   * What was acknowledged last may be missing, and cannot be told from what never was. So until `recalled`, which belongs to the
   * turn that has found all of it with others.
   */
  readonly mayHaveLostCommits: boolean;
  recalled(): void;

  begin(): void;
  /** Durable when it returns; throws if it is not. */
  commit(): void;
  rollback(): void;
  close(): void;
}

/** Engines keep these records safe from whatever a damaged log takes along: what this node has agreed to. */
export const KEPT_RECORDS: readonly string[] = ['topology', 'epoch_vote'];

/** What is in the store is sound, and of a time that the cluster has left behind: its pod is better off with an empty one. */
export class StoreOutdated extends Error {
  override name = 'StoreOutdated';
}

/** `rows` are replicas this node owns, `hints` are writes it holds for other owners. */
export type Table = 'rows' | 'hints';

export interface Locator {
  /** Top 52 bits of the key's position: rows lie in ring order. */
  readonly prefix: number;
  readonly key: FullKey;
}

/** `corrupt`: something was here and its checksum does not match. Never to be taken for "absent". */
export type Lookup =
  | { readonly kind: 'absent' }
  | { readonly kind: 'corrupt' }
  | { readonly kind: 'found'; readonly value: Uint8Array };

export type Entry =
  | { readonly kind: 'found'; readonly at: Locator; readonly value: Uint8Array }
  | { readonly kind: 'corrupt'; readonly at: Locator };

/** Of what is read at once: it ends with the entry that reaches one of them, and has one at least if there is one. */
export interface Limits {
  readonly entries: number;
  /** Of all values together; one that is damaged counts as nothing. */
  readonly bytes: number;
  /** Prefixes are below it. */
  readonly end?: number;
}

export interface Part {
  readonly entries: readonly Entry[];
  /** It has reached no limit, so nothing lies behind it. Nothing else says so: not that there are few. */
  readonly isAll: boolean;
}

/** No prefix is as large: the end of the ring. */
export const RING_END = 2 ** 52;
/** Greater than any full key, whose first byte is a length. */
const AFTER_ALL = Uint8Array.of(0xff);

/** Where to begin a scan that is to find the prefix and what follows it. */
export function justBefore(prefix: number): Locator | undefined {
  return prefix === 0 ? undefined : { prefix: prefix - 1, key: AFTER_ALL };
}

export function valueBytes(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.kind === 'found' ? entry.value.length : 0), 0);
}

export const ABSENT: Lookup = { kind: 'absent' };
export const CORRUPT: Lookup = { kind: 'corrupt' };

import { compareBytes, fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { SortedList } from './sorted-list.ts';
import {
  ABSENT,
  CORRUPT,
  type Entry,
  type ScanLimits,
  type Locator,
  type Lookup,
  type ScanResult,
  RING_END,
  type Store,
  type Table,
} from './store.ts';

/**
 * The store of the memory engine, and of most tests and simulations. A transaction is rolled back from an
 * undo log.
 */
export class MemoryStore implements Store {
  readonly disk: string;
  readOnly = false;
  mayHaveLostCommits = false;
  private readonly tables: Record<Table, SortedList<Locator, StoredEntry>> = {
    rows: new SortedList(inRingOrder),
    hints: new SortedList(inRingOrder),
  };
  /** The key index: the same rows in key order, for listings. */
  private readonly byKey = new SortedList<Locator, StoredEntry>(inKeyOrder);
  private readonly intents = new Set<string>();
  private readonly meta = new Map<string, Uint8Array>();
  private readonly log: Uint8Array[] = [];
  private valueBytes = 0;
  private undo: (() => void)[] = [];

  constructor(disk = '0'.repeat(32)) {
    this.disk = disk;
  }

  /** Whether the open transaction has written anything. */
  get isWriting(): boolean {
    return this.undo.length > 0;
  }

  get(table: Table, at: Locator): Lookup {
    const entry = this.tables[table].get(at);
    if (entry === undefined) return ABSENT;
    return entry.corrupt ? CORRUPT : { kind: 'found', value: entry.value };
  }

  sizeAbove(table: Table, at: Locator, bytesMax: number): number | undefined {
    const bytes = this.tables[table].get(at)?.value.length ?? 0;
    return bytes > bytesMax ? bytes : undefined;
  }

  put(table: Table, at: Locator, value: Uint8Array): void {
    const entry = this.tables[table].get(at);
    if (entry === undefined) {
      const added = { prefix: at.prefix, key: copyOf(at.key), value: copyOf(value), corrupt: false };
      this.add(table, added);
      this.undo.push(() => this.remove(table, added));
    } else {
      const before = { ...entry };
      this.fill(entry, copyOf(value), false);
      this.undo.push(() => this.fill(entry, before.value, before.corrupt));
    }
  }

  delete(table: Table, at: Locator): void {
    const entry = this.tables[table].get(at);
    if (entry === undefined) return;
    this.remove(table, entry);
    this.undo.push(() => this.add(table, entry));
  }

  scan(table: Table, after: Locator | undefined, limit: number, end = RING_END): readonly Entry[] {
    return this.scanWithin(table, after, { entries: limit, bytes: Number.POSITIVE_INFINITY, end }).entries;
  }

  scanWithin(
    table: Table,
    after: Locator | undefined,
    { entries: limit, bytes, end = RING_END }: ScanLimits,
  ): ScanResult {
    const entries: Entry[] = [];
    let size = 0;
    for (const { prefix, key, value, corrupt } of this.tables[table].from(after)) {
      if (prefix >= end || entries.length >= limit) break;
      const at = { prefix, key };
      if (after !== undefined && inRingOrder(at, after) === 0) continue;
      entries.push(corrupt ? { kind: 'corrupt', at } : { kind: 'found', at, value });
      size += corrupt ? 0 : value.length;
      if (size >= bytes) return { entries, isAll: false };
    }
    return { entries, isAll: entries.length < limit };
  }

  scanKeys(from: Uint8Array, end: Uint8Array, limit: number, reverse = false): readonly Locator[] {
    const found: Locator[] = [];
    const entries = reverse
      ? this.byKey.below({ prefix: 0, key: end })
      : this.byKey.from({ prefix: 0, key: from });
    for (const { prefix, key } of entries) {
      if (found.length >= limit || compareBytes(key, from) < 0 || compareBytes(key, end) >= 0) break;
      found.push({ prefix, key });
    }
    return found;
  }

  isIndexed(at: Locator): boolean {
    return this.tables.rows.get(at) !== undefined;
  }

  /** Does nothing: an in-memory index cannot lose a key. */
  reindex(): void {}

  indexIntent({ key }: Locator, hasIntent: boolean): void {
    const name = latin1(key);
    const set = (has: boolean) => (has ? this.intents.add(name) : this.intents.delete(name));
    const before = this.intents.has(name);
    set(hasIntent);
    this.undo.push(() => set(before));
  }

  indexedIntents(): readonly Uint8Array[] {
    return [...this.intents].toSorted().map((name) => fromLatin1(name));
  }

  count(table: Table): number {
    return this.tables[table].size;
  }

  hasRoomFor(): boolean {
    return !this.readOnly;
  }

  bytes(): number {
    return this.valueBytes;
  }

  readMeta(name: string): Uint8Array | undefined {
    return this.meta.get(name);
  }

  readDerived(name: string): Uint8Array | undefined {
    return this.readMeta(name);
  }

  writeMeta(name: string, value: Uint8Array): void {
    const before = this.meta.get(name);
    this.meta.set(name, copyOf(value));
    this.undo.push(() => (before === undefined ? this.meta.delete(name) : this.meta.set(name, before)));
  }

  writeLog(index: number, encode: () => Uint8Array): void {
    const before = this.log[index];
    this.log[index] = copyOf(encode());
    this.undo.push(() => (before === undefined ? this.log.pop() : (this.log[index] = before)));
  }

  readLog(): readonly (Uint8Array | 'corrupt')[] {
    return this.log;
  }

  markRecovered(): void {
    this.mayHaveLostCommits = false;
    this.undo.push(() => (this.mayHaveLostCommits = true));
  }

  begin(): void {
    this.undo = [];
  }

  commit(): void {
    this.undo = [];
  }

  rollback(): void {
    for (const undo of this.undo.toReversed()) undo();
    this.undo = [];
  }

  close(): void {
    this.undo = [];
  }

  /** For tests and simulations: makes an entry fail its checksum. */
  damage(table: Table, at: Locator): void {
    const entry = this.tables[table].get(at);
    if (entry !== undefined) entry.corrupt = true;
  }

  private add(table: Table, entry: StoredEntry): void {
    this.tables[table].add(entry);
    if (table === 'rows') this.byKey.add(entry);
    this.valueBytes += entry.value.length;
  }

  private remove(table: Table, entry: StoredEntry): void {
    this.tables[table].remove(entry);
    if (table === 'rows') this.byKey.remove(entry);
    this.valueBytes -= entry.value.length;
  }

  private fill(entry: StoredEntry, value: Uint8Array, corrupt: boolean): void {
    this.valueBytes += value.length - entry.value.length;
    entry.value = value;
    entry.corrupt = corrupt;
  }
}

interface StoredEntry extends Locator {
  value: Uint8Array;
  corrupt: boolean;
}

/** Copies bytes. `Buffer.slice` returns a view, which would keep the whole received frame in memory. */
function copyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

function inRingOrder(a: Locator, b: Locator): number {
  return a.prefix - b.prefix || compareBytes(a.key, b.key);
}

function inKeyOrder(a: Locator, b: Locator): number {
  return compareBytes(a.key, b.key) || a.prefix - b.prefix;
}

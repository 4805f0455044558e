import { compareBytes } from '@circlet/shared/codec/bytes.ts';
import { SortedList } from './sorted-list.ts';
import {
  ABSENT,
  CORRUPT,
  type Entry,
  type Limits,
  type Locator,
  type Lookup,
  type Part,
  RING_END,
  type Store,
  type Table,
} from './store.ts';

/** The store of the memory engine, and of most tests and simulations. A transaction is undone from a log of its changes. */
export class MemoryStore implements Store {
  readonly disk: string;
  readOnly = false;
  mayHaveLostCommits = false;
  private readonly tables: Record<Table, SortedList<Locator, Slot>> = {
    rows: new SortedList(inRingOrder),
    hints: new SortedList(inRingOrder),
  };
  /** The rows again, for listings. */
  private readonly byKey = new SortedList<Locator, Slot>(inKeyOrder);
  private readonly meta = new Map<string, Uint8Array>();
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
    const slot = this.tables[table].get(at);
    if (slot === undefined) return ABSENT;
    return slot.corrupt ? CORRUPT : { kind: 'found', value: slot.value };
  }

  sizeAbove(table: Table, at: Locator, bytesMax: number): number | undefined {
    const bytes = this.tables[table].get(at)?.value.length ?? 0;
    return bytes > bytesMax ? bytes : undefined;
  }

  put(table: Table, at: Locator, value: Uint8Array): void {
    const slot = this.tables[table].get(at);
    if (slot === undefined) {
      const added = { prefix: at.prefix, key: copyOf(at.key), value: copyOf(value), corrupt: false };
      this.add(table, added);
      this.undo.push(() => this.remove(table, added));
    } else {
      const before = { ...slot };
      this.fill(slot, copyOf(value), false);
      this.undo.push(() => this.fill(slot, before.value, before.corrupt));
    }
  }

  delete(table: Table, at: Locator): void {
    const slot = this.tables[table].get(at);
    if (slot === undefined) return;
    this.remove(table, slot);
    this.undo.push(() => this.add(table, slot));
  }

  scan(table: Table, after: Locator | undefined, limit: number, end = RING_END): readonly Entry[] {
    return this.scanWithin(table, after, { entries: limit, bytes: Number.POSITIVE_INFINITY, end }).entries;
  }

  scanWithin(
    table: Table,
    after: Locator | undefined,
    { entries: limit, bytes, end = RING_END }: Limits,
  ): Part {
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

  names(from: Uint8Array, end: Uint8Array, limit: number): readonly Locator[] {
    const found: Locator[] = [];
    for (const { prefix, key } of this.byKey.from({ prefix: 0, key: from })) {
      if (found.length >= limit || compareBytes(key, end) >= 0) break;
      found.push({ prefix, key });
    }
    return found;
  }

  isNamed(at: Locator): boolean {
    return this.tables.rows.get(at) !== undefined;
  }

  /** Every row is always listed, so there is nothing to restore. */
  name(): void {}

  count(table: Table): number {
    return this.tables[table].size;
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

  recalled(): void {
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
    for (const step of this.undo.toReversed()) step();
    this.undo = [];
  }

  close(): void {
    this.undo = [];
  }

  /** For tests and simulations: makes an entry fail its checksum. */
  damage(table: Table, at: Locator): void {
    const slot = this.tables[table].get(at);
    if (slot !== undefined) slot.corrupt = true;
  }

  private add(table: Table, slot: Slot): void {
    this.tables[table].add(slot);
    if (table === 'rows') this.byKey.add(slot);
    this.valueBytes += slot.value.length;
  }

  private remove(table: Table, slot: Slot): void {
    this.tables[table].remove(slot);
    if (table === 'rows') this.byKey.remove(slot);
    this.valueBytes -= slot.value.length;
  }

  private fill(slot: Slot, value: Uint8Array, corrupt: boolean): void {
    this.valueBytes += value.length - slot.value.length;
    slot.value = value;
    slot.corrupt = corrupt;
  }
}

interface Slot extends Locator {
  value: Uint8Array;
  corrupt: boolean;
}

/** Not `slice`: that of a Buffer is a view, which would keep the whole received frame in memory. */
function copyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

function inRingOrder(a: Locator, b: Locator): number {
  return a.prefix - b.prefix || compareBytes(a.key, b.key);
}

function inKeyOrder(a: Locator, b: Locator): number {
  return compareBytes(a.key, b.key) || a.prefix - b.prefix;
}

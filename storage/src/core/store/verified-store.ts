import { hasIntactValues } from '@circlet/shared/causality/state-codec.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { MetaName } from './meta-names.ts';
import { decodeRow } from './row.ts';
import {
  CORRUPT,
  type Entry,
  type Locator,
  type Lookup,
  type RowCount,
  rowsAt,
  type ScanLimits,
  type ScanResult,
  type SpaceUse,
  type Store,
  type Table,
} from './store.ts';

/**
 * The store as a node sees it: an entry is also corrupt if one of its values fails its own checksum.
 *
 * An engine's checksum shows only that a row is as it was written. If a value was damaged before that, in the node's memory or
 * in a frame without a checksum, the row is sound, and its digest equals that of the intact copies. So neither the engine nor
 * the Merkle trees notice it. Here it becomes a corrupt row like any other: no read counts it, no scan copies it, and the
 * repairer replaces it.
 */
export class VerifiedStore implements Required<Store> {
  private readonly engine: Store;

  constructor(engine: Store) {
    this.engine = engine;
  }

  get(table: Table, at: Locator): Lookup {
    const found = this.engine.get(table, at);
    return isDamaged(found) ? CORRUPT : found;
  }

  scan(table: Table, after: Locator | undefined, limit: number, end?: number): readonly Entry[] {
    return this.engine.scan(table, after, limit, end).map(verified);
  }

  scanWithin(table: Table, after: Locator | undefined, limits: ScanLimits): ScanResult {
    const found = this.engine.scanWithin(table, after, limits);
    return { ...found, entries: found.entries.map(verified) };
  }

  rowsAt(prefix: number): readonly Entry[] {
    return rowsAt(this.engine, prefix).map(verified);
  }

  // ---- the rest is the engine's ----

  get disk(): string {
    return this.engine.disk;
  }

  get readOnly(): boolean {
    return this.engine.readOnly;
  }

  get countedShare(): number {
    return this.engine.countedShare ?? 1;
  }

  get rowCount(): RowCount | undefined {
    return this.engine.rowCount;
  }

  get mayHaveLostCommits(): boolean {
    return this.engine.mayHaveLostCommits;
  }

  hasRoomFor(use: SpaceUse): boolean {
    return this.engine.hasRoomFor(use);
  }

  sizeAbove(table: Table, at: Locator, bytesMax: number): number | undefined {
    return this.engine.sizeAbove(table, at, bytesMax);
  }

  put(table: Table, at: Locator, value: Uint8Array): void {
    this.engine.put(table, at, value);
  }

  delete(table: Table, at: Locator): void {
    this.engine.delete(table, at);
  }

  scanKeys(from: Uint8Array, end: Uint8Array, limit: number, reverse?: boolean): readonly Locator[] {
    return this.engine.scanKeys(from, end, limit, reverse);
  }

  stopInKeys(from: Uint8Array, end: Uint8Array, reverse: boolean): Uint8Array | undefined {
    return this.engine.stopInKeys?.(from, end, reverse);
  }

  isIndexed(at: Locator): boolean {
    return this.engine.isIndexed(at);
  }

  reindex(at: Locator): void {
    this.engine.reindex(at);
  }

  indexIntent(at: Locator, hasIntent: boolean): void {
    this.engine.indexIntent(at, hasIntent);
  }

  indexedIntents(): readonly FullKey[] {
    return this.engine.indexedIntents();
  }

  count(table: Table): number {
    return this.engine.count(table);
  }

  resumeCount(count: RowCount): void {
    this.engine.resumeCount?.(count);
  }

  recountRows(): void {
    this.engine.recountRows?.();
  }

  bytes(): number {
    return this.engine.bytes();
  }

  purge(): void {
    this.engine.purge?.();
  }

  readMeta(name: string): Uint8Array | undefined {
    return this.engine.readMeta(name);
  }

  readDerived(name: string): Uint8Array | undefined {
    return this.engine.readDerived(name);
  }

  writeMeta(name: MetaName, value: Uint8Array): void {
    this.engine.writeMeta(name, value);
  }

  writeLog(index: number, encode: () => Uint8Array): void {
    this.engine.writeLog(index, encode);
  }

  readLog(): readonly (Uint8Array | 'corrupt')[] {
    return this.engine.readLog();
  }

  markRecovered(): void {
    this.engine.markRecovered();
  }

  begin(): void {
    this.engine.begin();
  }

  commit(): void {
    this.engine.commit();
  }

  rollback(): void {
    this.engine.rollback();
  }

  close(): void {
    this.engine.close();
  }
}

function isDamaged(found: Lookup): boolean {
  return found.kind === 'found' && !hasIntactValues(decodeRow(found.value).state);
}

function verified(entry: Entry): Entry {
  return isDamaged(entry) ? { kind: 'corrupt', at: entry.at } : entry;
}

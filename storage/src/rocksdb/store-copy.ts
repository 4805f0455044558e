import type { Locator, Table } from '../core/store/store.ts';
import { type Batch, type DamagedStore, Unsalvageable } from './damaged-store.ts';
import { isSharedMark } from './first-pieces.ts';
import { boundKey, isFurtherPiece, prefixOfPiece, rangeOf, untagged } from './keys.ts';
import { keyOf } from './pieces.ts';
import { RocksStore } from './rocks-store.ts';

const CACHE_KIB = 16 * 1024;
/** The copy's meta record with its {@link Progress}. */
const PROGRESS = 'salvage';
/** The key index names the rows that the scan of the rows has had to skip. */
const TABLES = ['rows', 'names', 'hints', 'intents'] as const;

/** Committed with each batch. Keys are in hex. */
interface Progress {
  /** The disk id and the last commit of the damaged store. */
  readonly source: string;
  /** An index into {@link TABLES}. At its length, the meta records are due, and beyond it the copy is whole. */
  stage: number;
  from: string | undefined;
  /** The first and the last position of each gap in the rows. */
  gaps: (readonly [string, string])[];
  corruptRows: number;
  damagedFiles: readonly string[];
}

export interface Losses {
  readonly corruptRows: number;
  readonly lostHints: number;
  readonly damagedFiles: readonly string[];
}

/** A new store that takes over a damaged one's disk id and content, one batch after another. */
export class StoreCopy {
  private readonly store: RocksStore;
  private readonly progress: Progress;
  private readonly source: string;

  /** Creates the copy, or opens what an earlier process has left of it. */
  constructor(path: string, disk: Uint8Array, lastCommit: number) {
    this.store = new RocksStore({ path, cacheKiB: CACHE_KIB, newDisk: () => disk });
    this.source = `${Buffer.from(disk).toString('hex')} ${lastCommit}`;
    const saved = this.store.readMeta(PROGRESS);
    this.progress =
      saved === undefined
        ? {
            source: `${this.store.disk} ${lastCommit}`,
            stage: 0,
            from: undefined,
            gaps: [],
            corruptRows: 0,
            damagedFiles: [],
          }
        : (JSON.parse(Buffer.from(saved).toString()) as Progress);
  }

  /** Whether it was begun from another store, or before the damaged one took more writes. */
  get isOutdated(): boolean {
    return this.progress.source !== this.source;
  }

  get isWhole(): boolean {
    return this.progress.stage > TABLES.length;
  }

  get bytes(): number {
    return this.store.bytes();
  }

  get rows(): number {
    return this.store.count('rows');
  }

  lossesOf(old: DamagedStore): Losses {
    const { corruptRows, damagedFiles } = this.progress;
    return { corruptRows, damagedFiles, lostHints: old.record.hints - this.store.count('hints') };
  }

  /** Copies and commits the next batch. Returns the bytes that it has read. */
  advance(old: DamagedStore): number {
    const { progress, store } = this;
    const table = TABLES[progress.stage];
    const batch = table === undefined ? this.finish(old) : this.copyBatch(old, table);
    progress.from = batch?.next?.toString('hex');
    if (progress.from === undefined) progress.stage++;
    progress.damagedFiles = [...new Set([...progress.damagedFiles, ...old.damagedFiles])];
    store.writeMeta(PROGRESS, Buffer.from(JSON.stringify(progress)));
    store.commit();
    return batch?.bytes ?? 0;
  }

  close(): void {
    this.store.close();
  }

  private copyBatch(old: DamagedStore, table: (typeof TABLES)[number]): Batch | undefined {
    const { progress, store } = this;
    if (table === 'names' && this.rows === old.record.rows) return undefined;
    const range = {
      ...rangeOf(table),
      ...(progress.from !== undefined && { from: Buffer.from(progress.from, 'hex') }),
    };
    const batch = table === 'rows' ? old.scan(range) : old.scanThroughGaps(range);
    for (const { key, value } of batch.entries) {
      // The scrub restores what the index of intents lacks.
      if (table === 'intents') store.indexIntent({ prefix: 0, key: untagged(key) }, true);
      else if (table === 'names')
        this.copySkippedRow(old, { prefix: value.readDoubleBE(), key: untagged(key) });
      else if (!isFurtherPiece(key) && !isSharedMark(value.length)) {
        const at = { prefix: prefixOfPiece(key), key: keyOf(value) };
        this.put(table, at, old.join(table, at, { bytes: value, end: value.length }));
      }
    }
    if (table === 'rows' && batch.gap !== undefined)
      progress.gaps.push([positionOf(batch.gap.from), positionOf(batch.gap.end)]);
    return batch;
  }

  private copySkippedRow(old: DamagedStore, at: Locator): void {
    const position = positionOf(boundKey('rows', at.prefix));
    const isSkipped = this.progress.gaps.some(([first, last]) => first <= position && position <= last);
    if (isSkipped && this.store.get('rows', at).kind === 'absent') this.put('rows', at, old.lookUpRow(at));
  }

  private put(table: Table, at: Locator, value: Uint8Array | undefined): void {
    if (value !== undefined) return this.store.put(table, at, value);
    this.store.putCorrupt(table, at);
    if (table === 'rows') this.progress.corruptRows++;
  }

  private finish(old: DamagedStore): undefined {
    // A row that is missing without a trace would count as "not found" in a quorum.
    if (this.rows !== old.record.rows) throw new Unsalvageable('some rows are lost, and so are their keys');
    for (const [name, value] of old.readMeta()) this.store.writeMeta(name, value);
    // The damaged store's mirror stays, and names one of that store's commits.
    this.store.commits.skipPast(old.record.number);
  }
}

/** Returns the tag and the prefix of a stored key, as text that sorts alike. */
const positionOf = (key: Buffer): string => key.toString('hex', 0, 9);

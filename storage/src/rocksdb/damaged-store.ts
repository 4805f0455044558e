import { META_NAMES } from '../core/store/meta-names.ts';
import type { Locator } from '../core/store/store.ts';
import { StoreDamaged } from '../engines/errors.ts';
import { RocksCommitPath } from './commit-path.ts';
import type { CommitRecord } from './commit-record.ts';
import type { Borrowed, Database, KeyRange } from './database.ts';
import { findFirstPiece } from './first-pieces.ts';
import { openWithout } from './intact-files.ts';
import { type PiecedTable, rangeOf } from './keys.ts';
import { joinPieces } from './pieces.ts';

const CACHE_KIB = 16 * 1024;
const BATCH = { bytes: 4 * 1024 * 1024, entries: 10_000 };
/** The search for the end of a gap tells keys apart by this many bytes. */
const SEEK_BYTES = 64;
/** The node rebuilds these from its rows. */
const DERIVED_RECORDS = ['trees', 'usage'];

/** The store has lost something that no peer can send again, or cannot tell what it has lost. */
export class Unsalvageable extends Error {
  override name = 'Unsalvageable';
}

export interface Batch {
  readonly entries: readonly { readonly key: Buffer; readonly value: Buffer }[];
  readonly bytes: number;
  /** The keys that follow the entries, and that a scan cannot read. */
  readonly gap?: KeyRange;
  /** Where the next batch begins, unless the range has ended. */
  readonly next: Buffer | undefined;
}

/**
 * Reads what is readable of a store with damaged blocks. It never looks past a damaged block into an older file, where it
 * would find a value that has been replaced.
 */
export class DamagedStore {
  /** The table files in which reads have met damage. */
  readonly damagedFiles = new Set<string>();
  private readonly path: string;
  private readonly commits: RocksCommitPath;

  /** Opens the store read-only. The caller holds its lock. */
  constructor(path: string) {
    this.path = path;
    this.commits = essential(() => new RocksCommitPath(path, CACHE_KIB, { skipsOldCommits: true }));
  }

  get record(): CommitRecord {
    return this.commits.record;
  }

  get fileBytes(): number {
    const { tables } = this.database.liveFiles();
    return [...tables.values()].reduce((sum, bytes) => sum + bytes, this.database.memtableBytes);
  }

  /** Throws {@link Unsalvageable} if commits before the last one are missing, which leaves two records (`commit-record.ts`). */
  checkCommits(): void {
    let records = 0;
    const range = rangeOf('commits');
    for (let from: Buffer | undefined = range.from; from !== undefined;) {
      const batch = this.scanThroughGaps({ ...range, from });
      records += batch.entries.length;
      from = batch.next;
    }
    if (records > 1) throw new Unsalvageable('some of its commits are lost');
  }

  /** Returns the meta records. Throws {@link Unsalvageable} if one is lost that the node cannot rebuild. */
  readMeta(): ReadonlyMap<string, Uint8Array> {
    const records = new Map<string, Uint8Array>();
    for (const name of META_NAMES) {
      const at = { prefix: 0, key: Buffer.from(name) };
      const found = this.unlessDamaged(() => findFirstPiece(this.database, 'meta', at));
      if (found !== undefined && found.first === undefined) continue;
      const value = found?.first && this.join('meta', at, found.first);
      if (value !== undefined) records.set(name, value);
      else if (!DERIVED_RECORDS.includes(name)) throw new Unsalvageable(`its record "${name}" is unreadable`);
    }
    return records;
  }

  /** Scans the first entries of a range, up to the first damaged block in any file. */
  scan({ from, end }: KeyRange): Batch {
    const entries: Batch['entries'][number][] = [];
    let bytes = 0;
    const isAll = this.unlessDamaged(() =>
      this.database.scan({ from, end }, (key, value) => {
        entries.push({ key: Buffer.from(key), value: Buffer.from(value) });
        bytes += key.length + value.length;
        return entries.length < BATCH.entries && bytes < BATCH.bytes;
      }),
    );
    if (isAll === true) return { entries, bytes, next: undefined };
    const last = entries.at(-1)?.key;
    const next = last === undefined ? from : after(last);
    if (isAll === false) return { entries, bytes, next };
    const gap = { from: next, end: this.endOfGap({ from: next, end }) };
    return { entries, bytes, gap, next: gap.end };
  }

  /**
   * Like `scan`, but finds what the other files have in a gap. One block of an old file can span the keys of thousands of newer
   * entries. A lookup in the whole store then gives the current value of each, or shows that it is deleted.
   */
  scanThroughGaps(range: KeyRange): Batch {
    const batch = this.scan(range);
    const { gap } = batch;
    if (gap === undefined) return batch;
    const entries = [...batch.entries];
    let { bytes, next } = batch;
    const keys = this.keysIn(gap);
    for (const [i, key] of keys.entries()) {
      const found = this.unlessDamaged(() => this.database.get(key));
      if (found !== undefined) entries.push({ key, value: Buffer.from(found.bytes.subarray(0, found.end)) });
      bytes += found?.end ?? 0;
      if (bytes < BATCH.bytes && i + 1 < BATCH.entries) continue;
      next = after(key);
      break;
    }
    return { entries, bytes, next };
  }

  /** Returns the first keys that the files without known damage have in a range. */
  private keysIn(range: KeyRange): readonly Buffer[] {
    const known = this.damagedFiles.size;
    const keys: Buffer[] = [];
    const view = essential(() => openWithout(this.path, this.database, this.damagedFiles, CACHE_KIB));
    try {
      this.unlessDamaged(() => view.scan(range, (key) => keys.push(Buffer.from(key)) < BATCH.entries));
    } finally {
      view.close();
    }
    return this.damagedFiles.size > known ? this.keysIn(range) : keys;
  }

  /** Returns undefined if a piece of the value is unreadable. */
  join(table: PiecedTable, at: Locator, first: Borrowed): Uint8Array | undefined {
    return this.unlessDamaged(() => joinPieces(this.database, table, at, first));
  }

  /** Unlike a scan, this fails only if the damaged block may hold the row's newest version. */
  lookUpRow(at: Locator): Uint8Array | undefined {
    const first = this.unlessDamaged(() => findFirstPiece(this.database, 'rows', at).first);
    return first && this.join('rows', at, first);
  }

  close(): void {
    this.commits.close(false);
  }

  /** Takes keys as numbers, and searches for the first one after `from` at which a scan can begin. */
  private endOfGap({ from, end }: KeyRange): Buffer {
    const last = numberOf(end);
    const canBegin = (at: bigint) =>
      this.unlessDamaged(() => this.database.scan({ from: keyAt(at), end }, () => false)) !== undefined;
    let [bad, step] = [numberOf(from), 1n];
    for (; bad + step < last && !canBegin(bad + step); step *= 2n) bad += step;
    let good = bad + step < last ? bad + step : last;
    while (good - bad > 1n) {
      const middle = (good + bad) / 2n;
      if (canBegin(middle)) good = middle;
      else bad = middle;
    }
    return keyAt(good);
  }

  private unlessDamaged<T>(read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof StoreDamaged)) throw error;
      const file = /\/(\d+\.sst)\b/.exec(error.message)?.[1];
      if (file !== undefined) this.damagedFiles.add(file);
      return undefined;
    }
  }

  private get database(): Database {
    return this.commits.database;
  }
}

function essential<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof StoreDamaged ? new Unsalvageable(error.message, { cause: error }) : error;
  }
}

const after = (key: Buffer) => Buffer.concat([key, Buffer.of(0)]);
const numberOf = (key: Buffer) =>
  BigInt(`0x${key.toString('hex', 0, SEEK_BYTES).padEnd(2 * SEEK_BYTES, '0')}`);
const keyAt = (number: bigint) => Buffer.from(number.toString(16).padStart(2 * SEEK_BYTES, '0'), 'hex');

import { type BigIntStats, closeSync, openSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { OpenFiles } from '../engines/durable/open-files.ts';
import type { StoreSpace } from '../engines/durable/reserve.ts';
import { HeldFiles } from './held-files.ts';
import type { RocksStore } from './rocks-store.ts';
import { WATERMARK_FILE } from './watermark.ts';

const MIB = 1024 * 1024;
/** A compaction keeps its input until its output is whole. RocksDB limits one to 1.6 GiB, besides level 0. */
const COMPACTION_BYTES_MAX = 2_048 * MIB;
/** RocksDB allocates a table file of 70 MiB and WALs of 18 MiB ahead, and resumes after a full disk with 64 MiB. */
const WORKING_BYTES = 128 * MIB;
/** Two changes within one tick of the kernel's clock give a directory the same time. */
const TICK_MS = 10;
const WRITTEN_FILES = new RegExp(String.raw`^(?:\d+\.log|MANIFEST-\d+|${WATERMARK_FILE})$`);

/** The directory's content as of one of its modification times. */
interface Listing {
  readonly changedNs: bigint;
  /** When that time was first seen. */
  readonly sinceMs: number;
  /** Whether a later change would have given the directory another time. */
  readonly isFinal: boolean;
  readonly tableBytes: number;
  /** All files but the live tables. */
  readonly others: readonly string[];
  readonly wals: readonly number[];
  /** Those of the files that the process appends to or rewrites. A copy in their place would miss later commits. */
  readonly inodes: ReadonlyMap<string, bigint>;
}

/**
 * Watches the files of an open store, for their size and for any that is deleted. RocksDB creates and deletes files all
 * the time, so the directory is listed again whenever it has changed. Otherwise a check costs two system calls.
 */
export class StoreDirectory implements StoreSpace {
  private readonly store: RocksStore;
  private readonly path: string;
  private readonly descriptor: number;
  private readonly directory: OpenFiles;
  private readonly held = new HeldFiles();
  private listing: Listing = {
    changedNs: 0n,
    sinceMs: 0,
    isFinal: false,
    tableBytes: 0,
    others: [],
    wals: [],
    inodes: new Map(),
  };

  constructor(store: RocksStore, path: string) {
    this.store = store;
    this.path = path;
    this.descriptor = openSync(path, 'r');
    this.directory = new OpenFiles([path]);
    this.findMissing();
  }

  /** Returns what has become of the first file that the next start would miss, or undefined if there is none. */
  findMissing(): string | undefined {
    const moved = this.directory.findMissing();
    if (moved !== undefined) return moved;
    try {
      const lost = this.list(statSync(this.path, { bigint: true }));
      return lost === undefined ? undefined : `${join(this.path, lost)} was deleted, moved or replaced`;
    } catch (error) {
      const { code, path } = error as NodeJS.ErrnoException;
      if (code === undefined || path === undefined) throw error;
      return code === 'ENOENT' ? `${path} was deleted or moved` : `${path} cannot be reached (${code})`;
    }
  }

  ownBytes(): number {
    const { tableBytes, others } = this.listing;
    const blocksOf = (name: string) =>
      statSync(join(this.path, name), { throwIfNoEntry: false })?.blocks ?? 0;
    return others.reduce((sum, name) => sum + 512 * blocksOf(name), tableBytes);
  }

  /** The size of the table files, once the memtables have been flushed. */
  get dataBytes(): number {
    return this.listing.tableBytes + this.store.database.memtableBytes;
  }

  growthBytes(): number {
    const { dataBytes } = this;
    const peakBytes = dataBytes + Math.min(dataBytes, COMPACTION_BYTES_MAX) + WORKING_BYTES;
    return Math.max(0, peakBytes - this.ownBytes());
  }

  reusableBytes(): number {
    return 0;
  }

  close(): void {
    closeSync(this.descriptor);
    this.held.close();
  }

  /** Lists the directory if it may have changed, and returns the name of a file that is lost. */
  private list({ mtimeNs }: BigIntStats): string | undefined {
    const last = this.listing;
    if (mtimeNs === last.changedNs && last.isFinal) return undefined;
    const nowMs = performance.now();
    // RocksDB goes on meanwhile, so only a file that is live both before and after the listing must be in it.
    const before = this.neededFiles();
    const names = new Set(readdirSync(this.path));
    const absent = [...before.names].filter((name) => !names.has(name));
    const after = absent.length === 0 ? before : this.neededFiles();
    const lost = absent.find((name) => after.names.has(name));
    if (lost !== undefined) return lost;
    const wals = [...names]
      .filter((name) => /^\d+\.log$/.test(name))
      .map((name) => Number.parseInt(name, 10));
    if (!wals.some((number) => number >= before.firstWal) && this.neededFiles().firstWal === before.firstWal)
      return fileName(before.firstWal, 'log');
    if (![...names].some((name) => /^OPTIONS-\d+$/.test(name))) return 'OPTIONS';
    const inodes = new Map<string, bigint>();
    for (const name of [...names].filter((each) => WRITTEN_FILES.test(each))) {
      const inode = statSync(join(this.path, name), { bigint: true, throwIfNoEntry: false })?.ino;
      if (inode === undefined) continue;
      if (inode !== (last.inodes.get(name) ?? inode)) return name;
      inodes.set(name, inode);
    }
    if (last.inodes.has(WATERMARK_FILE) && !inodes.has(WATERMARK_FILE)) return WATERMARK_FILE;
    const isHeld = this.held.replace(this.path, names);
    const sinceMs = mtimeNs === last.changedNs ? last.sinceMs : nowMs;
    this.listing = {
      changedNs: mtimeNs,
      sinceMs,
      isFinal: isHeld && nowMs - sinceMs > TICK_MS,
      tableBytes: before.tableBytes,
      others: [...names].filter((name) => !name.endsWith('.sst') || !before.names.has(name)),
      wals,
      inodes,
    };
    return undefined;
  }

  private neededFiles(): { names: ReadonlySet<string>; tableBytes: number; firstWal: number } {
    const { tables, firstWal } = this.store.database.liveFiles();
    const names = new Set([
      readFileSync(join(this.path, 'CURRENT'), 'latin1').trim(),
      ...[...tables.keys()].map((number) => fileName(number, 'sst')),
      ...this.listing.wals.filter((number) => number >= firstWal).map((number) => fileName(number, 'log')),
    ]);
    return { names, tableBytes: [...tables.values()].reduce((sum, bytes) => sum + bytes, 0), firstWal };
  }
}

const fileName = (number: number, kind: string) => `${String(number).padStart(6, '0')}.${kind}`;

import type { DatabaseSync, StatementSync } from 'node:sqlite';

/**
 * Tracks the size of the store's file, and shrinks it. SQLite keeps the pages of deleted rows for reuse. When
 * they make up much of the file, they are returned to the file system in small slices, because pages from the
 * end of the file must first be moved into them.
 */
export class FileSize {
  /** The pages that `shrink` returns at once. */
  slicePages = SLICE_PAGES;
  /** The volume has too little space for the WAL, which cannot use free pages. */
  isSpaceNeeded = false;
  private readonly database: DatabaseSync;
  private readonly pageSize: number;
  private readonly pageCount: StatementSync;
  private readonly freeCount: StatementSync;
  /** The number of pages in use, cached until the next change. */
  private pages: number | undefined;
  /** Pages were freed, but the file only gets shorter at the next checkpoint. */
  private isCheckpointDue = false;

  constructor(database: DatabaseSync) {
    this.database = database;
    const count = (name: string) => {
      const statement = database.prepare(`PRAGMA ${name}`);
      statement.setReturnArrays(true);
      return statement;
    };
    this.pageSize = numberOf(count('page_size'));
    this.pageCount = count('page_count');
    this.freeCount = count('freelist_count');
  }

  /** The bytes in use, excluding free pages. Cached because every heartbeat reports it. */
  get bytes(): number {
    this.pages ??= numberOf(this.pageCount) - numberOf(this.freeCount);
    return this.pages * this.pageSize;
  }

  /** The size that the file has after a checkpoint. */
  get fileBytes(): number {
    return numberOf(this.pageCount) * this.pageSize;
  }

  get canShrink(): boolean {
    return this.isCheckpointDue || this.isSparse;
  }

  private get isSparse(): boolean {
    if (this.isSpaceNeeded) return numberOf(this.freeCount) > TIGHT_SLICE_PAGES;
    return numberOf(this.freeCount) > Math.max(FREE_PAGES, numberOf(this.pageCount) * FREE_SHARE);
  }

  invalidate(): void {
    this.pages = undefined;
  }

  /**
   * Runs one slice of vacuuming in its own transaction. Returns `checkpointDue` once vacuuming is over and a
   * checkpoint would shorten the file.
   */
  shrink(): 'moved' | 'checkpointDue' | undefined {
    if (this.isSparse) {
      this.database.exec(`PRAGMA incremental_vacuum(${this.slicePages})`);
      this.invalidate();
      this.isCheckpointDue = true;
      return 'moved';
    }
    if (this.isCheckpointDue) {
      this.isCheckpointDue = false;
      return 'checkpointDue';
    }
    return undefined;
  }
}

function numberOf(statement: StatementSync): number {
  const [value] = statement.get() as unknown as [number];
  return value;
}

/** A slice passes through the WAL, so it must be small on a volume with little space. */
export const TIGHT_SLICE_PAGES = 32;
/** 1 MiB, which takes about 3 ms plus a commit. */
const SLICE_PAGES = 256;
/**
 * The share of the file that may stay free (at least 4 MiB). Without this slack, a store with steady churn
 * would keep releasing space that it needs again.
 */
const FREE_SHARE = 1 / 8;
const FREE_PAGES = 1_024;

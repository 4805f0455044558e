import type { UnsyncedCommit } from '../../core/store/store.ts';

/** An engine's write-ahead log. */
export interface Wal {
  /** Makes all commits durable, or throws. */
  sync(): void;
  /** Does that on another thread. `error` is undefined if it succeeded. */
  syncInBackground(done: (error: unknown) => void): void;
  /** Records that all commits are durable, as in a watermark. */
  afterSync(): void;
}

/** Below this, the hand-off to another thread costs writes more than it saves reads. */
const SLOW_MS = 1;
/** A fast disk has slow syncs too, when the process waits for a CPU, but rarely this many in a row. */
const SLOW_IN_A_ROW = 8;

/**
 * Syncs an engine's commits, at once or on another thread.
 *
 * On a disk that takes 10 ms to sync, a get should not wait for a put's sync. So a commit that wrote only rows and hints may
 * be left unsynced, and names those entries, so that the host holds back whatever would show them. A commit that wrote anything
 * else, such as a vote, is always synced at once.
 */
export class DeferredSync {
  private readonly wal: Wal;
  /** The prefixes of the entries that the open transaction wrote, or undefined if it wrote anything else too. */
  private written: number[] | undefined = [];
  private commits = 0;
  /** The commits for which a sync has ended. One that failed is never repeated, because the second could falsely succeed. */
  private settled = 0;
  private slowInARow = 0;
  private isClosed = false;

  constructor(wal: Wal) {
    this.wal = wal;
  }

  /** Whether recent syncs took so long that reads should not wait for them. */
  get isDiskSlow(): boolean {
    return this.slowInARow >= SLOW_IN_A_ROW;
  }

  onEntryWritten(prefix: number): void {
    this.written?.push(prefix);
  }

  onOtherWrite(): void {
    this.written = undefined;
  }

  onRollback(): void {
    this.written = [];
  }

  /** Records a commit to the WAL. Returns the means to sync it later, if that is allowed. Otherwise call {@link sync}. */
  onCommit(): UnsyncedCommit | undefined {
    const { written: prefixes } = this;
    const commit = ++this.commits;
    this.written = [];
    return (
      prefixes && {
        prefixes,
        sync: () => this.sync(),
        syncInBackground: (done) => this.syncInBackground(commit, done),
      }
    );
  }

  /** Makes all commits durable, or throws. */
  sync(): void {
    if (this.settled === this.commits) return;
    this.settled = this.commits;
    const beganMs = performance.now();
    this.wal.sync();
    this.recordTime(beganMs);
    this.wal.afterSync();
  }

  /** A background sync that ends after this reports nothing. */
  close(): void {
    this.isClosed = true;
  }

  private syncInBackground(commit: number, done: (error: unknown) => void): void {
    const beganMs = performance.now();
    this.wal.syncInBackground((error) => {
      this.recordTime(beganMs);
      if (!this.isClosed) done(this.afterBackgroundSync(commit, error));
    });
  }

  /** Returns the error, if the sync or the work after it failed. */
  private afterBackgroundSync(commit: number, syncError: unknown): unknown {
    // A blocking sync may have done the work meanwhile.
    if (this.settled >= commit) return syncError;
    this.settled = commit;
    try {
      if (syncError === undefined) this.wal.afterSync();
      return syncError;
    } catch (error) {
      return error;
    }
  }

  private recordTime(beganMs: number): void {
    this.slowInARow = performance.now() - beganMs > SLOW_MS ? this.slowInARow + 1 : 0;
  }
}

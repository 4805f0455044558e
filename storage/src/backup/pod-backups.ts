import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { type BackupState, NO_BACKUPS } from '@circlet/shared/protocol/backup.ts';
import type { Backups } from '../core/backup/backups.ts';
import type { Store } from '../core/store/store.ts';
import { backupsIn, deleteCutShort, deleteOld, placeFor } from './backup-directory.ts';
import type { Manifest } from './manifest.ts';
import { writeBackup } from './write-backup.ts';

/** The backups of one storage pod: when operators ask, and when the last one has become too old. One at a time. */
export interface PodBackupsOptions {
  readonly directory: string;
  /** Whole ones that are kept. */
  readonly keep: number;
  /** How old the last one may become; 0 when they are made only when somebody asks. */
  readonly everyMs: number;
  readonly store: Store;
  readonly origin: Pick<Manifest, 'cluster' | 'clusterMark' | 'node'>;
  readonly notice: (notice: LogEvent) => void;
}

/** After one that failed: the volume may be back. */
const RETRY_MS = 5 * 60_000;
const REASON_MAX = 200;

export class PodBackups implements Backups {
  private readonly options: PodBackupsOptions;
  private readonly closing = new AbortController();
  private current: BackupState = { ...NO_BACKUPS, status: 'none' };
  /** Until it is known how old the last one is, none is due. */
  private isKnown = false;

  constructor(options: PodBackupsOptions) {
    this.options = options;
    void this.look();
  }

  get state(): BackupState {
    return this.current;
  }

  get isDue(): boolean {
    const { status, lastCompleteMs, startedMs } = this.current;
    const { everyMs } = this.options;
    if (everyMs === 0 || !this.isKnown || status === 'running') return false;
    const nowMs = Date.now();
    // A clock that was ahead has left times of the future, which say nothing.
    const isOver = (sinceMs: number, ms: number) => nowMs - sinceMs >= ms || nowMs < sinceMs;
    return isOver(lastCompleteMs, everyMs) && (status !== 'failed' || isOver(startedMs, RETRY_MS));
  }

  begin(epoch: number): void {
    if (this.current.status === 'running') return;
    const begun = new Date();
    const { store } = this.options;
    const total = store.count('rows') + store.count('hints');
    this.current = {
      ...this.current,
      status: 'running',
      startedMs: begun.getTime(),
      copied: 0,
      total,
      reason: '',
    };
    void this.make(begun, epoch);
  }

  /** The store is about to be closed: what is being made is given up. */
  stop(): void {
    this.closing.abort();
  }

  private async look(): Promise<void> {
    const { directory, origin } = this.options;
    try {
      const last = (await backupsIn(directory, origin.node)).at(-1);
      if (last !== undefined && this.current.lastCompleteMs === 0)
        this.now({ lastCompleteMs: Date.parse(last.manifest.begun) });
    } catch (error) {
      this.failed(error);
    }
    this.isKnown = true;
  }

  /** Settles always: what goes wrong is told. */
  private async make(begun: Date, epoch: number): Promise<void> {
    const { directory, keep, store, origin, notice } = this.options;
    const { node } = origin;
    try {
      await deleteCutShort(directory, node);
      const { rows, hints, bytes, damaged } = await writeBackup({
        store,
        directory: await placeFor(directory, node, begun),
        origin: { ...origin, epoch },
        begun,
        progress: (copied) => this.now({ copied }),
        signal: this.closing.signal,
      });
      this.now({ status: 'done', lastCompleteMs: begun.getTime() });
      notice({ level: 'info', event: 'backup_done', fields: { rows, hints, bytes, damaged } });
      // The next one may have begun.
      await deleteOld(directory, node, keep);
    } catch (error) {
      if (this.closing.signal.aborted) return;
      this.failed(error);
    }
  }

  private failed(error: unknown): void {
    const reason = error instanceof Error ? error.message : String(error);
    // What is whole is whole, though an older one could not be deleted.
    if (this.current.status !== 'done')
      this.now({ status: 'failed', reason: reason.replaceAll(/[^ -~]/g, '?').slice(0, REASON_MAX) });
    this.options.notice({ level: 'alarm', event: 'backup_failed', fields: { reason } });
  }

  private now(changed: Partial<BackupState>): void {
    this.current = { ...this.current, ...changed };
  }
}

import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { type BackupState, NO_BACKUPS } from '@circlet/shared/protocol/backup.ts';
import type { Backups } from '../core/backup/backups.ts';
import type { Store } from '../core/store/store.ts';
import { backupsIn, checkWritable, deleteIncomplete, deleteOld, newBackupPath } from './backup-directory.ts';
import type { Manifest } from './manifest.ts';
import { writeBackup } from './write-backup.ts';

export interface PodBackupsOptions {
  readonly directory: string;
  /** The number of complete backups to keep. */
  readonly keep: number;
  /** The maximum age of the last backup. With 0, backups are only made on request. */
  readonly everyMs: number;
  readonly store: Store;
  readonly origin: Pick<Manifest, 'cluster' | 'clusterMark' | 'node'>;
  readonly log: (entry: LogEvent) => void;
}

/** The delay before retrying a failed backup. */
const RETRY_MS = 5 * 60_000;
const REASON_MAX = 200;

/**
 * Runs a storage node's backups, one at a time: on an operator's request, and when the last one is too old.
 */
export class PodBackups implements Backups {
  private readonly options: PodBackupsOptions;
  private readonly closing = new AbortController();
  private current: BackupState = { ...NO_BACKUPS, status: 'none' };
  /** No backup is due until the age of the last one is known. */
  private isLastBackupKnown = false;

  constructor(options: PodBackupsOptions) {
    this.options = options;
    void this.inspectDirectory();
  }

  get state(): BackupState {
    return this.current;
  }

  get isDue(): boolean {
    const { status, lastCompleteMs, startedMs } = this.current;
    const { everyMs } = this.options;
    if (everyMs === 0 || !this.isLastBackupKnown || status === 'running') return false;
    const nowMs = Date.now();
    // A time in the future was left by a clock that was ahead, and is ignored.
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
    void this.run(begun, epoch);
  }

  /** Aborts the running backup, because the store is about to be closed. */
  stop(): void {
    this.closing.abort();
  }

  /** Finds the last backup, and reports at once a directory in which the next one would fail. The node serves anyway. */
  private async inspectDirectory(): Promise<void> {
    const { directory, origin } = this.options;
    try {
      const last = (await backupsIn(directory, origin.node)).at(-1);
      if (last !== undefined && this.current.lastCompleteMs === 0)
        this.update({ lastCompleteMs: Date.parse(last.manifest.begun) });
      await checkWritable(directory, origin.node);
    } catch (error) {
      // A backup that was requested meanwhile reports its own result.
      if (this.current.status === 'none' && !this.closing.signal.aborted) this.onFailure(error);
    }
    this.isLastBackupKnown = true;
  }

  /** Writes a backup and deletes old ones. Never rejects: failures are logged and shown in `state`. */
  private async run(begun: Date, epoch: number): Promise<void> {
    const { directory, keep, store, origin, log } = this.options;
    const { node } = origin;
    try {
      await deleteIncomplete(directory, node);
      const { rows, hints, bytes, damaged } = await writeBackup({
        store,
        directory: await newBackupPath(directory, node, begun),
        origin: { ...origin, epoch },
        begun,
        progress: (copied) => this.update({ copied }),
        signal: this.closing.signal,
      });
      this.update({ status: 'done', lastCompleteMs: begun.getTime() });
      log({ level: 'info', event: 'backup_done', fields: { rows, hints, bytes, damaged } });
      // The status is already `done`, so the next backup may start meanwhile.
      await deleteOld(directory, node, keep);
    } catch (error) {
      if (this.closing.signal.aborted) return;
      this.onFailure(error);
    }
  }

  private onFailure(error: unknown): void {
    const reason = error instanceof Error ? error.message : String(error);
    // A complete backup stays `done` even if deleting an older one failed.
    if (this.current.status !== 'done')
      this.update({ status: 'failed', reason: reason.replaceAll(/[^ -~]/g, '?').slice(0, REASON_MAX) });
    this.options.log({ level: 'alarm', event: 'backup_failed', fields: { reason } });
  }

  private update(changed: Partial<BackupState>): void {
    this.current = { ...this.current, ...changed };
  }
}

import type { Address, LogEvent } from '@circlet/shared/host/machine.ts';
import {
  type BackupListResponse,
  type BackupState,
  CLUSTER_BACKUPS_LISTED_MAX,
  NO_BACKUPS,
} from '@circlet/shared/protocol/backup.ts';
import type { BackupGroup, Backups } from '../core/backup/backups.ts';
import { hasReapedSince } from '../core/backup/pieces.ts';
import type { Store, Table } from '../core/store/store.ts';
import { backupsOf, Catalog, stampOf, worthListing } from './catalog.ts';
import { leftMarkerOf, type Manifest } from './manifest.ts';
import type { Repository } from './repository/repository.ts';
import { writeBackup } from './write-backup.ts';

export interface PodBackupsOptions {
  readonly repository: Repository;
  /** The number of complete backups to keep. */
  readonly keep: number;
  /** The maximum age of the last backup. With 0, backups are only made on request. */
  readonly everyMs: number;
  readonly store: Store;
  readonly origin: Pick<Manifest, 'cluster' | 'clusterMark' | 'node'>;
  readonly log: (entry: LogEvent) => void;
  readonly onListed: (to: Address, response: BackupListResponse) => void;
}

/** The delay before retrying a failed backup. */
const RETRY_MS = 5 * 60_000;
/** A backup that is stuck for this long stops being part of a cluster backup, so that the node can delete again. */
const STUCK_MS = 5 * 60_000;
/** The delay before looking again at a repository that could not be read. Founders wait for it. */
const INSPECT_AGAIN_MS = 5_000;
const REASON_MAX = 200;

/**
 * Runs a storage node's backups, one at a time: on an operator's request, and when the last one is too old.
 */
export class PodBackups implements Backups {
  hasEarlierData: boolean | undefined;
  private readonly options: PodBackupsOptions;
  private readonly catalog: Catalog;
  private readonly closing = new AbortController();
  private current: BackupState = { ...NO_BACKUPS, status: 'none' };
  /** No backup is due until the age of the last one is known. */
  private isLastBackupKnown = false;
  private earliestStampMs = 0;
  /** Defined while the node keeps its data for a cluster backup. */
  private hold: { readonly table: Table; readonly sinceMs: number } | undefined;

  constructor(options: PodBackupsOptions) {
    this.options = options;
    this.catalog = new Catalog(options.repository);
    void this.inspect();
  }

  get state(): BackupState {
    return this.current;
  }

  get schedule(): Backups['schedule'] {
    const { status, lastCompleteMs, startedMs } = this.current;
    const { everyMs } = this.options;
    if (everyMs === 0 || !this.isLastBackupKnown || status === 'running') return 'later';
    const nowMs = Date.now();
    // A time in the future was left by a clock that was ahead, and is ignored.
    const isOver = (sinceMs: number, ms: number) => nowMs - sinceMs >= ms || nowMs < sinceMs;
    if (status === 'failed' && !isOver(startedMs, RETRY_MS)) return 'later';
    if (isOver(lastCompleteMs, everyMs)) return status === 'failed' ? 'retry' : 'due';
    return isOver(lastCompleteMs, everyMs / 2) ? 'soon' : 'later';
  }

  get nextStampMs(): number {
    return Math.max(Date.now(), this.earliestStampMs);
  }

  get copying(): Table | undefined {
    if (this.hold !== undefined && performance.now() - this.hold.sinceMs > STUCK_MS) this.hold = undefined;
    return this.hold?.table;
  }

  begin(epoch: number, group?: BackupGroup): void {
    if (this.current.status === 'running') return;
    const begun = new Date();
    const { store } = this.options;
    const total = store.count('rows') + store.count('hints');
    this.update({ status: 'running', startedMs: begun.getTime(), copied: 0, total, reason: '' });
    this.hold = group && { table: 'hints', sinceMs: performance.now() };
    void this.run(begun, epoch, group);
  }

  list(to: Address, id: number): void {
    const { onListed } = this.options;
    void this.catalog.all().then(
      (all) =>
        onListed(to, { id, backups: worthListing(all).slice(-CLUSTER_BACKUPS_LISTED_MAX), reason: '' }),
      (error: unknown) => onListed(to, { id, backups: [], reason: reasonOf(error) }),
    );
  }

  /** Aborts the running backup, because the store is about to be closed. */
  stop(): void {
    this.closing.abort();
  }

  /** Finds the last backup, and reports at once a repository in which the next one would fail. The node serves anyway. */
  private async inspect(): Promise<void> {
    const { repository, origin } = this.options;
    const { node, cluster } = origin;
    try {
      const all = await this.catalog.all();
      this.hasEarlierData = all.some(({ manifest }) => manifest.cluster === cluster && manifest.rows > 0);
      const last = backupsOf(node, all).at(-1);
      if (last !== undefined && this.current.lastCompleteMs === 0)
        this.update({ lastCompleteMs: Date.parse(last.manifest.begun) });
      this.earliestStampMs = Math.max(this.earliestStampMs, await this.catalog.nextStampMs(node));
      // Only an attempt shows whether writing works: permission bits do not decide on NFS or a read-only mount.
      await repository.write(`.${node}.probe`, []);
      for (const path of [`.${node}.probe`, leftMarkerOf(node)]) await repository.remove(path);
      if (this.current.startedMs === 0) this.update({ status: 'none', reason: '' });
    } catch (error) {
      if (this.closing.signal.aborted) return;
      // A backup that was requested meanwhile reports its own result.
      if (this.current.status === 'none') this.onFailure(error);
      // A directory that this user cannot enter holds none of its backups.
      if (error instanceof Error && 'code' in error && ['EACCES', 'ENOTDIR'].includes(String(error.code)))
        this.hasEarlierData ??= false;
      if (this.hasEarlierData === undefined) setTimeout(() => void this.inspect(), INSPECT_AGAIN_MS).unref();
    }
    this.isLastBackupKnown = true;
  }

  /** Writes a backup and deletes old ones. Never rejects: failures are logged and shown in `state`. */
  private async run(begun: Date, epoch: number, group: BackupGroup | undefined): Promise<void> {
    const { keep, origin, log } = this.options;
    let manifest: Manifest;
    try {
      manifest = await this.write(begun, epoch, group);
    } catch (error) {
      this.hold = undefined;
      // If this fails too, the next backup tries it again and reports the failure.
      await Promise.allSettled([this.catalog.deleteUnfinished(origin.node)]);
      if (!this.closing.signal.aborted) this.onFailure(error);
      return;
    }
    const { rows, hints, bytes, damaged, partOf } = manifest;
    this.update({ status: 'done', lastCompleteMs: begun.getTime() });
    const fields = { rows, hints, bytes, damaged, ...(partOf && { clusterBackup: partOf.name }) };
    log({ level: 'info', event: 'backup_done', fields });
    // The next backup may start meanwhile, and this one stays `done` even if deleting an older one fails.
    await this.catalog.deleteOld(origin.node, keep).catch((error: unknown) => this.raiseAlarm(error));
  }

  private async write(begun: Date, epoch: number, group: BackupGroup | undefined): Promise<Manifest> {
    const { repository, store, origin } = this.options;
    const { node } = origin;
    await this.catalog.deleteUnfinished(node);
    const stampMs = Math.max(group?.stampMs ?? begun.getTime(), await this.catalog.nextStampMs(node));
    this.earliestStampMs = stampMs + 1_000;
    return await writeBackup({
      store,
      repository,
      folder: `${node}-${stampOf(stampMs)}`,
      origin: { ...origin, epoch },
      begun,
      progress: (table, copied) => {
        this.update({ copied });
        this.hold &&= { table, sinceMs: performance.now() };
      },
      onAllRead: () => {
        const hasHeld = this.hold !== undefined;
        this.hold = undefined;
        if (group === undefined || !hasHeld || hasReapedSince(store, epoch)) return undefined;
        const { stampMs: nameMs, ...rest } = group;
        return { name: stampOf(nameMs), ...rest };
      },
      signal: this.closing.signal,
    });
  }

  private onFailure(error: unknown): void {
    this.update({ status: 'failed', reason: reasonOf(error) });
    this.raiseAlarm(error);
  }

  private raiseAlarm(error: unknown): void {
    this.options.log({ level: 'alarm', event: 'backup_failed', fields: { reason: messageOf(error) } });
  }

  private update(changed: Partial<BackupState>): void {
    this.current = { ...this.current, ...changed };
  }
}

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** The form that the bus carries. */
const reasonOf = (error: unknown): string =>
  messageOf(error)
    .replaceAll(/[^ -~]/g, '?')
    .slice(0, REASON_MAX);

import type { Address, LogEvent } from '@circlet/shared/host/machine.ts';
import {
  type BackupState,
  CLUSTER_BACKUPS_LISTED_MAX,
  type ClusterBackups,
  type LastBackups,
  NO_BACKUPS,
} from '@circlet/shared/protocol/operator-node/backup.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { type BackupGroup, type Backups, hexOfGeneration } from '../core/backup/backups.ts';
import { BackupHold } from '../core/backup/hold.ts';
import { hasReapedSince, type Suspect } from '../core/backup/pieces.ts';
import type { Store } from '../core/store/store.ts';
import { Catalog, hasTooManyCorruptParts, isComplete } from './catalog.ts';
import { Housekeeper, messageOf } from './housekeeper.ts';
import { BackupUnusable, type Manifest } from './manifest.ts';
import { timestampOf, timeOf } from './names.ts';
import type { Repository } from './repository/repository.ts';
import { type BackupOptions, writeBackup } from './write-backup.ts';

export interface PodBackupsOptions {
  readonly repository: Repository;
  /** The number of complete backups to keep. */
  readonly keep: number;
  /** The maximum age of the last backup. With 0, backups are only made on request. */
  readonly everyMs: number;
  /** With an `everyMs` of 0, a location that has no backup gets one all the same. */
  readonly makesFirst?: boolean;
  readonly store: Store;
  readonly nextSlice: BackupOptions['nextSlice'];
  readonly onStoreError?: BackupOptions['onStoreError'];
  readonly origin: Pick<Manifest, 'cluster' | 'clusterMark' | 'node'>;
  readonly log: (entry: LogEvent) => void;
  readonly onListed: (to: Address, response: ClusterBackups) => void;
}

/** The delay before retrying a failed backup. */
const RETRY_MS = 5 * 60_000;
/** The delay before looking again at a repository that could not be read. Founders wait for it. */
const INSPECT_AGAIN_MS = 5_000;
/** The interval that is expected of an outside schedule, such as the CronJob's. */
const DAILY_MS = 86_400_000;
/** Nodes with separate directories never see a complete backup, so a process stops trying after this many of its own. */
const FIRST_WRITTEN_MAX = 2;
const REASON_MAX = 200;

/**
 * Runs a storage node's backups, one at a time: on an operator's request, and when the last one is too old.
 */
export class PodBackups implements Backups {
  readonly hold: BackupHold = new BackupHold();
  hasEarlierData: boolean | undefined;
  private readonly options: PodBackupsOptions;
  private readonly closing = new AbortController();
  private readonly createdMs = performance.now();
  private current: BackupState = { ...NO_BACKUPS, status: 'none' };
  /** Defined once the node is a member, and so knows its generation. */
  private housekeeper: Housekeeper | undefined;
  private earliestStampMs = 0;
  private wasRepeat = false;
  private written = 0;
  /** When the last attempt ended, on the monotonic clock. */
  private endedMs = Number.NEGATIVE_INFINITY;
  /** Undefined until this process has begun a backup. */
  private leftOut: number | undefined;
  private readonly suspects: Suspect[] = [];

  constructor(options: PodBackupsOptions) {
    this.options = options;
    void this.inspect();
  }

  get state(): BackupState {
    const last = this.housekeeper?.own?.lastOfNode;
    if (last === undefined || this.current.lastCompleteMs > 0) return this.current;
    return { ...this.current, lastCompleteMs: Date.parse(last.manifest.begun) };
  }

  get corruptRows(): number {
    return this.leftOut ?? this.housekeeper?.own?.lastOfNode?.manifest.damaged ?? 0;
  }

  get last(): LastBackups | undefined {
    const backups = this.housekeeper?.own?.ofCluster;
    return (
      backups && {
        completeMs: backups.findLast(isComplete)?.begunMs ?? 0,
        degradedMs: backups.findLast(({ isDegraded, isTorn }) => isDegraded && !isTorn)?.begunMs ?? 0,
        everyMs: this.options.everyMs || DAILY_MS,
        attempts: {
          tornMs: backups.findLast(({ isTorn }) => isTorn)?.begunMs ?? 0,
          hasFailed: this.current.status === 'failed',
          runningMs: Math.max(0, Math.round(performance.now() - this.createdMs)),
        },
      }
    );
  }

  get schedule(): Backups['schedule'] {
    const { status, lastCompleteMs, startedMs } = this.state;
    const { everyMs } = this.options;
    const { last } = this;
    if (last === undefined || status === 'running') return 'later';
    if (everyMs === 0) return last.completeMs === 0 && this.mayMakeFirst ? 'first' : 'later';
    const nowMs = Date.now();
    // A time in the future was left by a clock that was ahead, and is ignored.
    const isOver = (sinceMs: number, ms: number) => nowMs - sinceMs >= ms || nowMs < sinceMs;
    if (status === 'failed' && !isOver(startedMs, RETRY_MS)) return 'later';
    if (isOver(lastCompleteMs, everyMs)) return status === 'failed' ? 'retry' : 'due';
    if (this.isLastToRepeat && isOver(lastCompleteMs, RETRY_MS)) return 'due';
    return this.isLastSpoiled || isOver(last.completeMs, everyMs / 2) ? 'soon' : 'later';
  }

  /**
   * Other generations' backups may be those that this cluster was restored from. A drill must add none to them, and a
   * later backup would keep `restore --if-any` from taking them again.
   */
  private get mayMakeFirst(): boolean {
    if (this.options.makesFirst !== true || this.housekeeper?.own?.areAll !== true) return false;
    return this.written < FIRST_WRITTEN_MAX && performance.now() - this.endedMs >= RETRY_MS;
  }

  /** A spoiled backup is repeated only once, because its cause may last, and reap rounds wait for every backup. */
  private get isLastToRepeat(): boolean {
    return !this.wasRepeat && this.isLastSpoiled;
  }

  /** Whether the newest cluster backup is torn, or lacks a part for its corrupt rows. */
  private get isLastSpoiled(): boolean {
    const last = this.housekeeper?.own?.ofCluster.at(-1);
    return last !== undefined && (last.isTorn || hasTooManyCorruptParts(last));
  }

  get nextStampMs(): number {
    return this.stampMsFrom(Date.now());
  }

  tick(topology: Topology): void {
    this.housekeeperOf(topology).tick();
  }

  begin(topology: Topology, group?: BackupGroup): void {
    if (this.current.status === 'running') return;
    this.wasRepeat = this.isLastSpoiled;
    this.leftOut = 0;
    const begun = new Date(this.hold.snapshot?.wallMs ?? Date.now());
    const { store } = this.options;
    const total = Math.round(store.count('rows') / (store.countedShare ?? 1)) + store.count('hints');
    this.update({ status: 'running', startedMs: begun.getTime(), copied: 0, total, reason: '' });
    void this.run(begun, topology, group);
  }

  takeSuspects(): readonly Suspect[] {
    return this.suspects.splice(0);
  }

  list(to: Address, id: number): void {
    const { onListed } = this.options;
    const listing =
      this.housekeeper?.list() ?? Promise.reject(new Error('it has not joined the cluster yet'));
    void listing.then(
      ({ ofCluster }) => {
        const backups = ofCluster.slice(-CLUSTER_BACKUPS_LISTED_MAX);
        const torn = backups.flatMap(({ isTorn }, i) => (isTorn ? [i] : []));
        return onListed(to, { id, backups, reason: '', ...(torn.length > 0 && { torn }) });
      },
      (error: unknown) => onListed(to, { id, backups: [], reason: reasonOf(error) }),
    );
  }

  /** Aborts the running backup, because the store is about to be closed. */
  stop(): void {
    this.closing.abort();
  }

  /** A disk that has been a member stays with its generation. */
  private housekeeperOf({ generation }: Topology): Housekeeper {
    const { options } = this;
    this.housekeeper ??= new Housekeeper({
      ...options,
      node: options.origin.node,
      generation: hexOfGeneration(generation),
    });
    return this.housekeeper;
  }

  /** Retention relies on names sorting in creation order, even within a second or after the clock has been set back. */
  private stampMsFrom(wantedMs: number): number {
    const last = this.housekeeper?.own?.lastOfNode;
    return Math.max(wantedMs, this.earliestStampMs, last === undefined ? 0 : timeOf(last.stamp) + 1_000);
  }

  /** Looks for earlier data, and reports at once a repository in which a backup would fail. The node serves anyway. */
  private async inspect(): Promise<void> {
    try {
      this.hasEarlierData = await this.findEarlierData();
      await this.probe();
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
  }

  private async findEarlierData(): Promise<boolean> {
    const { repository, origin, store } = this.options;
    // Only a founder asks, and a store that has had a topology founds nothing.
    if (store.readMeta('topology') !== undefined) return false;
    const { backups, unreadable } = await new Catalog(repository).list();
    if (backups.some(({ manifest }) => manifest.cluster === origin.cluster && manifest.rows > 0)) return true;
    const refused = unreadable.find(({ error }) => !(error instanceof BackupUnusable));
    if (refused !== undefined) throw refused.error;
    return false;
  }

  /** Only an attempt shows whether writing works: permission bits do not decide on NFS or a read-only mount. */
  private async probe(): Promise<void> {
    const { repository, origin, store, log } = this.options;
    const path = `.${origin.node}.${store.disk.slice(-8)}.probe`;
    // A locked bucket still has the file from the last start, and refuses to replace it.
    if (!(await repository.list('')).includes(path)) await repository.write(path, []);
    await repository.remove(path).catch((error: unknown) =>
      log({
        level: 'warn',
        event: 'backup_cleanup_failed',
        fields: { count: 1, reason: messageOf(error) },
      }),
    );
  }

  /** Never rejects: failures are logged and shown in `state`. */
  private async run(begun: Date, topology: Topology, group: BackupGroup | undefined): Promise<void> {
    const housekeeper = this.housekeeperOf(topology);
    const { signal } = this.closing;
    const stampMs = this.stampMsFrom(group?.stampMs ?? begun.getTime());
    this.earliestStampMs = stampMs + 1_000;
    const whyTorn =
      this.hold.snapshot === undefined
        ? 'too many members were absent, or one did not confirm its snapshot in time'
        : 'atomic keys changed faster than the backup location took their old values';
    try {
      const manifest = await housekeeper.folders.create(stampMs, signal, (folder) =>
        this.write(folder, begun, topology, group),
      );
      const { rows, hints, bytes, damaged, partOf } = manifest;
      this.written++;
      this.update({ status: 'done', lastCompleteMs: begun.getTime() });
      const fields = {
        rows,
        hints,
        bytes,
        damaged,
        ...(partOf && { clusterBackup: partOf.name }),
        ...(partOf?.absent && { without: partOf.absent.join(',') }),
      };
      this.options.log({ level: 'info', event: 'backup_done', fields });
      if (manifest.hasTransactions && partOf !== undefined && partOf.cut === undefined)
        this.options.log({ level: 'warn', event: 'backup_torn', fields: { reason: whyTorn } });
    } catch (error) {
      this.hold.end();
      if (!signal.aborted) this.onFailure(error);
    }
    this.endedMs = performance.now();
    housekeeper.onBackupEnded(this.current.status === 'done');
  }

  private async write(
    folder: string,
    begun: Date,
    topology: Topology,
    group: BackupGroup | undefined,
  ): Promise<Manifest> {
    const { repository, store, origin } = this.options;
    const { epoch, replicas, generation } = topology;
    const { snapshot } = this.hold;
    return await writeBackup({
      store,
      snapshot,
      repository,
      folder,
      origin: { ...origin, founding: hexOfGeneration(generation), replicas, epoch },
      begun,
      progress: ({ scanning, damaged, suspects }, copied) => {
        this.update({ copied });
        this.leftOut = this.corruptRows + damaged;
        this.suspects.push(...suspects);
        this.hold.onCopied(scanning);
      },
      onAllRead: () => {
        const hasHeld = this.hold.keepsRows;
        const cut = snapshot?.state;
        this.hold.end();
        if (group === undefined || !hasHeld || hasReapedSince(store, epoch)) return undefined;
        const { stampMs, ...rest } = group;
        return { name: timestampOf(stampMs), ...rest, cut };
      },
      nextSlice: this.options.nextSlice,
      onStoreError: this.options.onStoreError,
      signal: this.closing.signal,
    });
  }

  private onFailure(error: unknown): void {
    this.update({ status: 'failed', reason: reasonOf(error) });
    this.options.log({ level: 'alarm', event: 'backup_failed', fields: { reason: messageOf(error) } });
  }

  private update(changed: Partial<BackupState>): void {
    this.current = { ...this.current, ...changed };
  }
}

/** The form that the bus carries. */
const reasonOf = (error: unknown): string =>
  messageOf(error)
    .replaceAll(/[^ -~]/g, '?')
    .slice(0, REASON_MAX);

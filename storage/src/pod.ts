import { randomInt } from 'node:crypto';
import { statfsSync } from 'node:fs';
import { join } from 'node:path';
import type { Reading } from '@circlet/otel/instruments.ts';
import { processTracer } from '@circlet/otel/tracing.ts';
import { trafficReadings } from '@circlet/otel/traffic-readings.ts';
import { identityOf, newBoot } from '@circlet/shared/adapters/identity.ts';
import { systemClock, systemScheduler } from '@circlet/shared/adapters/system-clock.ts';
import type { Secrets } from '@circlet/shared/adapters/secrets.ts';
import { AMOUNTS, DURATIONS, Histogram } from '@circlet/shared/histogram.ts';
import { Host } from '@circlet/shared/host/host.ts';
import type { Transport } from '@circlet/shared/host/ports.ts';
import type { Notice } from '@circlet/shared/machine.ts';
import type { FoundingConfig } from '@circlet/shared/ring/founding.ts';
import { markOf } from './backup/manifest.ts';
import { PodBackups, type PodBackupsOptions } from './backup/pod-backups.ts';
import type { RepairOptions } from './core/anti-entropy/anti-entropy.ts';
import type { StorageEvent, StorageTimer } from './core/effects.ts';
import { StorageNode } from './core/node.ts';
import { readingsOf } from './readings.ts';
import { ReplicaTraces } from './replica-traces.ts';
import { openOrSetAside, remember } from './sqlite/set-aside.ts';
import { isDiskFull, isFatalStoreError, quotaAsFull } from './sqlite/errors.ts';
import { availableBytes } from './sqlite/no-room.ts';
import { SqliteStore, STORE_FILE } from './sqlite/sqlite-store.ts';

/** A storage pod: the machine, its SQLite file and the bus, wired together. `main.ts` runs one in a process of its own. */
export interface StoragePodOptions {
  readonly name: string;
  readonly cluster: string;
  readonly secrets: Secrets;
  readonly founding: FoundingConfig | undefined;
  readonly dataDir: string;
  readonly cacheKiB: number;
  readonly hintKeysMax: number;
  readonly hintBytesMax: number;
  /** Where it stands and how much it is to have, when it is to join. */
  readonly joins: { readonly zone: string; readonly weight: number; readonly isEager?: boolean };
  readonly repair: RepairOptions | undefined;
  /** Where backups go; undefined when none are made. */
  readonly backups?: Pick<PodBackupsOptions, 'directory' | 'keep' | 'everyMs'> | undefined;
  readonly version: string;
  readonly transport: Transport;
  readonly notice: (notice: Notice) => void;
  /** The store cannot be trusted any more: acknowledging stops, and so must the process. */
  readonly fatal: (error: unknown) => void;
  /** It was told to drain, and nothing needs it any more. */
  readonly drained?: () => void;
}

/** How often a pod whose disk was full looks whether there is room again. */
const FULL_RETRY_MS = 5_000;
/** How often some of the space of what was deleted goes back to the file system: 1 MiB, as much as the scrub reads. */
const SHRINK_MS = 1_000;
/** Of the time, for counting the rows of a large store after a start. */
const COUNT_SHARE = 0.05;

export class StoragePod {
  /** Undefined when this process traces nothing. */
  private readonly traces: ReplicaTraces | undefined;
  private readonly host: Host<StorageEvent, StorageTimer, never>;
  private readonly dataDir: string;
  private readonly store: SqliteStore;
  private readonly backups: PodBackups | undefined;
  private node: StorageNode;
  private isDraining = false;
  private readonly commits = { durations: new Histogram(DURATIONS), events: new Histogram(AMOUNTS) };
  private readonly upkeep: readonly NodeJS.Timeout[];
  private counting: NodeJS.Timeout | undefined;

  /** Opens the store, which throws StoreUnusable on a file that is not ours, and begins to find its cluster. */
  constructor(options: StoragePodOptions) {
    const { name, cluster, secrets, transport } = options;
    const { clusterKey } = secrets;
    this.dataDir = options.dataDir;
    const path = join(options.dataDir, STORE_FILE);
    const { cacheKiB } = options;
    const setAside = (to: string, reason: string) =>
      options.notice({ level: 'alarm', event: 'store_set_aside', fields: { to, reason } });
    const store = openOrSetAside(path, () => new SqliteStore({ path, cacheKiB }), setAside);
    this.store = store;
    const identity = identityOf(cluster, clusterKey, 'storage', name);
    const clusterMark = markOf(identity);
    const origin = { cluster, clusterMark, node: name };
    const backups =
      options.backups && new PodBackups({ ...options.backups, store, origin, notice: options.notice });
    this.backups = backups;
    const fatal = (error: unknown) => {
      remember(path, error);
      options.fatal(error);
    };
    const build = (boot: string) => {
      const { founding, hintKeysMax, hintBytesMax, joins, repair, version } = options;
      const seed = randomInt(2 ** 32);
      return new StorageNode({
        name,
        boot,
        cluster,
        clusterKey,
        store,
        seed,
        founding,
        hintKeysMax,
        hintBytesMax,
        joins,
        repair,
        backups,
        version,
      });
    };
    try {
      this.node = build(identity.boot);
    } catch (error) {
      // Damage that is met here would be met by every life.
      remember(path, error);
      throw error;
    }
    const tracer = processTracer();
    this.traces = tracer && new ReplicaTraces(tracer, name);
    this.host = new Host<StorageEvent, StorageTimer, never>({
      identity,
      build: (life) => {
        if (life !== identity.boot) this.node = build(life);
        return this.node;
      },
      transport,
      clock: systemClock,
      scheduler: systemScheduler(),
      transaction: {
        begin: () => store.begin(),
        commit: (events) => this.commit(events),
        rollback: () => store.rollback(),
      },
      respond: () => undefined,
      notice: (notice) => {
        options.notice(notice);
        if (notice.event === 'drained') options.drained?.();
      },
      newBoot,
      onlooker: this.traces,
      discarded: () => {
        this.traces?.discarded();
        if (this.isDraining) this.drain();
      },
      isFatal: (thrown) => {
        // A large turn writes before its commit.
        const error = quotaAsFull(thrown, path);
        if (isDiskFull(error)) store.readOnly = true;
        return isFatalStoreError(error);
      },
      fatal,
    });
    const every = (ms: number, task: () => void) =>
      setInterval(() => {
        try {
          task();
        } catch (error) {
          fatal(error);
        }
      }, ms).unref();
    this.upkeep = [
      every(FULL_RETRY_MS, () => this.probeSpace(options)),
      every(SHRINK_MS, () => store.shrink()),
    ];
    const countOn = () => {
      const beganMs = performance.now();
      try {
        if (!store.countOn()) return;
      } catch (error) {
        fatal(error);
      }
      this.counting = setTimeout(countOn, (performance.now() - beganMs) / COUNT_SHARE).unref();
    };
    countOn();
  }

  get readiness(): StorageNode['readiness'] {
    return this.node.readiness;
  }

  get topology(): StorageNode['topology'] {
    return this.node.topology;
  }

  get draining(): string | undefined {
    return this.node.draining;
  }

  /** For the metrics port. */
  get readings(): readonly Reading[] {
    const { pulse, topology, figures } = this.node;
    return [
      ...readingsOf({ pulse, topology, figures, diskAvailable: availableBytes(statfsSync(this.dataDir)) }),
      { name: 'circlet.commit.duration', value: this.commits.durations },
      { name: 'circlet.commit.events', value: this.commits.events },
      ...trafficReadings(this.host.traffic.sent),
    ];
  }

  /** Has the pod leave the cluster; it serves until `drained`. */
  drain(): void {
    this.isDraining = true;
    this.host.deliver({ kind: 'drain' });
  }

  /** What has arrived is finished and answered; then the store is closed, which empties its log. */
  stop(): void {
    for (const timer of this.upkeep) clearInterval(timer);
    clearTimeout(this.counting);
    this.backups?.stop();
    this.host.stop();
    this.traces?.stop();
    this.store.close();
  }

  /** Turns that only read are none: they wait for no disk. */
  private commit(events: number): void {
    const { store, commits } = this;
    const isWriting = store.isWriting;
    const beganMs = performance.now();
    store.commit();
    if (!isWriting) return;
    commits.durations.add((performance.now() - beganMs) / 1000);
    commits.events.add(events);
  }

  private probeSpace({ notice }: StoragePodOptions): void {
    if (!this.store.readOnly || !this.store.hasRoom()) return;
    this.store.readOnly = false;
    notice({ level: 'info', event: 'disk_has_room' });
  }
}

import { randomInt } from 'node:crypto';
import type { Reading } from '@circlet/otel/metrics/instruments.ts';
import { processTracer } from '@circlet/otel/traces/tracing.ts';
import { trafficReadings } from '@circlet/otel/metrics/traffic-metrics.ts';
import { identityOf, newBoot } from '@circlet/shared/adapters/identity.ts';
import { systemClock, systemScheduler } from '@circlet/shared/adapters/system-clock.ts';
import type { Secrets } from '@circlet/shared/adapters/secrets.ts';
import { AMOUNTS, DURATIONS, Histogram } from '@circlet/shared/histogram.ts';
import { Host } from '@circlet/shared/host/host.ts';
import type { Transport } from '@circlet/shared/host/ports.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { FoundingConfig } from '@circlet/shared/ring/founding.ts';
import { markOf } from './backup/manifest.ts';
import { PodBackups, type PodBackupsOptions } from './backup/pod-backups.ts';
import type { RepairOptions } from './core/anti-entropy/anti-entropy.ts';
import type { StorageEvent, StorageTimer } from './core/effects.ts';
import { StorageNode } from './core/node.ts';
import type { Engine, OpenEngine } from './engines/engine.ts';
import { readingsOf } from './telemetry/metrics.ts';
import { ReplicaTraces } from './telemetry/replica-traces.ts';

/** A storage pod: the machine, its storage engine and the bus, wired together. `main.ts` runs one in a process of its own. */
export interface StoragePodOptions {
  readonly name: string;
  readonly cluster: string;
  readonly secrets: Secrets;
  readonly founding: FoundingConfig | undefined;
  readonly engine: OpenEngine;
  readonly hintKeysMax: number;
  readonly hintBytesMax: number;
  /** Where it stands and how much it is to have, when it is to join. */
  readonly joins: { readonly zone: string; readonly weight: number; readonly isEager?: boolean };
  readonly repair: RepairOptions | undefined;
  /** Where backups go; undefined when none are made. */
  readonly backups?: Pick<PodBackupsOptions, 'directory' | 'keep' | 'everyMs'> | undefined;
  /** How long the pod waits to hear a peer before it is ready anyway: 2 s by default. */
  readonly peerWaitMs?: number;
  readonly version: string;
  readonly transport: Transport;
  readonly notice: (notice: LogEvent) => void;
  /** The store cannot be trusted any more: acknowledging stops, and so must the process. */
  readonly fatal: (error: unknown) => void;
  /** It was told to drain, and nothing needs it any more. */
  readonly drained?: () => void;
}

export class StoragePod {
  /** Undefined when this process traces nothing. */
  private readonly traces: ReplicaTraces | undefined;
  private readonly host: Host<StorageEvent, StorageTimer, never>;
  private readonly engine: Engine;
  private readonly backups: PodBackups | undefined;
  private node: StorageNode;
  private isDraining = false;
  private readonly commits = { durations: new Histogram(DURATIONS), events: new Histogram(AMOUNTS) };

  /** Opens the engine, which may throw, and begins to find its cluster. */
  constructor(options: StoragePodOptions) {
    const { name, cluster, secrets, transport } = options;
    const { clusterKey } = secrets;
    const engine = options.engine(options.notice);
    this.engine = engine;
    const { store } = engine;
    const identity = identityOf(cluster, clusterKey, 'storage', name);
    const clusterMark = markOf(identity);
    const origin = { cluster, clusterMark, node: name };
    const backups =
      options.backups && new PodBackups({ ...options.backups, store, origin, notice: options.notice });
    this.backups = backups;
    const fatal = (error: unknown) => {
      engine.onFatalError(error);
      options.fatal(error);
    };
    const build = (boot: string) => {
      const { founding, hintKeysMax, hintBytesMax, joins, repair, peerWaitMs, version } = options;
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
        peerWaitMs,
        version,
      });
    };
    try {
      this.node = build(identity.boot);
    } catch (error) {
      // Damage that is met here would be met by every life.
      engine.onFatalError(error);
      throw error;
    }
    const tracer = processTracer();
    this.traces = tracer && new ReplicaTraces(tracer, name, engine.name);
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
      log: (notice) => {
        options.notice(notice);
        if (notice.event === 'drained') options.drained?.();
      },
      newBoot,
      observer: this.traces,
      discarded: () => {
        this.traces?.discarded();
        if (this.isDraining) this.drain();
      },
      isFatal: (error) => engine.isFatal(error),
      fatal,
    });
    engine.startMaintenance(fatal);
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

  /** Whether this pod holds writes that the named member has missed. */
  holdsHintsFor(name: string): boolean {
    return this.node.pulse.hintsHeld.some(({ target, keys }) => target === name && keys > 0);
  }

  /** For the metrics port. */
  get readings(): readonly Reading[] {
    const { pulse, topology, figures } = this.node;
    return [
      ...readingsOf({ pulse, topology, figures, diskAvailable: this.engine.availableBytes() }),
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

  /** What has arrived is finished and answered; then the engine is closed. */
  stop(): void {
    this.backups?.stop();
    this.host.stop();
    this.traces?.stop();
    this.engine.close();
  }

  /** Turns that only read are none: they wait for no disk. */
  private commit(events: number): void {
    const { engine, commits } = this;
    const { isWriting } = engine;
    const beganMs = performance.now();
    engine.store.commit();
    if (!isWriting) return;
    commits.durations.add((performance.now() - beganMs) / 1000);
    commits.events.add(events);
  }
}

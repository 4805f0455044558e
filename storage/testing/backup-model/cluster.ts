import { assert } from '@circlet/shared/assert.ts';
import type { ClusterBackups } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import { PodBackups } from '../../src/backup/pod-backups.ts';
import { BackupBarrier } from '../../src/core/backup/backup-barrier.ts';
import type { Cycle } from '../../src/core/effects.ts';
import { MemoryStore } from '../../src/core/store/memory-store.ts';
import { DIGEST_KEY } from '../one-key.ts';
import { topologyOf } from '../ring.ts';
import { fill, keysOf } from '../rows.ts';
import type { ModelLocation, User } from './location.ts';

/** Every cluster has the same node names, as on Kubernetes. */
export const NODES = ['s0', 's1', 's2'];

export interface ModelClusterOptions {
  readonly location: ModelLocation;
  /** Returns 32 new hex digits. */
  readonly newId: () => string;
  readonly clusterMark: string;
  readonly keep: number;
  /** With 0, a job requests the backups. */
  readonly everyMs: number;
}

export interface ModelProcess extends User {
  readonly boot: string;
  readonly backups: PodBackups;
  readonly barrier: BackupBarrier;
  /** The responses to `backups.list`. */
  readonly listed: ClusterBackups[];
}

/** One generation: the barrier and the backups of each node, on a bus that loses nothing. */
export class ModelCluster {
  readonly options: ModelClusterOptions;
  readonly generation: string;
  readonly ring: Ring;
  readonly running = new Map<string, ModelProcess>();
  /** The path of the backup that it was restored from, which stays in its settings. */
  restoredFrom: string | undefined;
  private readonly stores = new Map<string, MemoryStore>();

  constructor(options: ModelClusterOptions) {
    this.options = options;
    this.generation = options.newId();
    const generation = Buffer.from(this.generation, 'hex').toString('latin1');
    this.ring = new Ring({ ...topologyOf(NODES), generation }, DIGEST_KEY);
    for (const name of NODES) this.start(name);
  }

  start(name: string): void {
    if (this.running.has(name)) return;
    const { location, newId, clusterMark, keep, everyMs } = this.options;
    const user = { generation: this.generation, isDead: false, isStalled: false };
    const listed: ClusterBackups[] = [];
    const store = this.stores.get(name) ?? this.newStore(name);
    const backups = new PodBackups({
      nextSlice: () => Promise.resolve({ rows: 256, bytes: 256 * 1024 }),
      repository: location.open(user),
      keep,
      everyMs,
      store,
      origin: { cluster: 'shop', clusterMark, node: name },
      log: () => undefined,
      onListed: (_, response) => listed.push(response),
    });
    const boot = newId();
    const barrier = new BackupBarrier({
      name,
      options: { boot, clusterKey: DIGEST_KEY, store, backups },
      ring: this.ring,
      isMember: true,
      readiness: { ready: true },
      replicas: { mayHaveLostCommits: false, mutations: 0 },
      changes: { stamps: { present: { stamp: 0 } } },
    });
    this.running.set(name, Object.assign(user, { boot, backups, barrier, listed }));
  }

  crash(name: string): void {
    const process = this.running.get(name);
    if (process !== undefined) process.isDead = true;
    this.running.delete(name);
  }

  loseDisk(name: string): void {
    this.crash(name);
    this.stores.delete(name);
  }

  request(names: readonly string[] = NODES): void {
    for (const name of names) this.handle(name, (barrier, cycle) => barrier.begin(cycle, false));
  }

  tick(): void {
    for (const name of NODES)
      this.handle(name, (barrier, cycle) => {
        barrier.onCutTimer(cycle);
        barrier.tick(cycle);
      });
  }

  private handle(name: string, event: (barrier: BackupBarrier, cycle: Cycle) => void): void {
    const process = this.running.get(name);
    if (process === undefined) return;
    const cycle: Cycle = { now: { monoMs: performance.now(), wallMs: Date.now() }, effects: [] };
    event(process.barrier, cycle);
    for (const effect of cycle.effects) {
      if (effect.kind === 'schedule') continue;
      assert(effect.kind === 'send', 'a barrier only sends');
      const { message } = effect;
      const from = { name, boot: process.boot } as FrameHeader;
      this.handle(effect.to.name, (barrier, next) => {
        if (message.kind === 'allHolds') return barrier.onAllHolds(next, message);
        if (message.kind === 'backupCut') return barrier.onCut(next, name, message);
        assert(message.kind === 'backupHold', 'a barrier sends nothing else');
        return barrier.onHold(next, from, message);
      });
    }
  }

  private newStore(name: string): MemoryStore {
    const store = new MemoryStore(this.options.newId());
    fill(store, keysOf(1));
    store.begin();
    store.writeMeta('topology', this.ring.bytes);
    store.commit();
    this.stores.set(name, store);
    return store;
  }
}

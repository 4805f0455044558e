import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { Host } from '@circlet/shared/host/host.ts';
import type { Machine } from '@circlet/shared/host/machine.ts';
import type { PendingSync, StoreTransaction } from '@circlet/shared/host/ports.ts';
import { fullHash } from '@circlet/shared/merkle/hash.ts';
import { wholeVnode } from '@circlet/shared/merkle/range.ts';
import { isListRequest } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { isReplicaRequest } from '@circlet/shared/protocol/message.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import { decodeTopology, type Topology } from '@circlet/shared/ring/topology.ts';
import type { StorageEffect, StorageEvent, StorageTimer } from '@circlet/storage/core/effects.ts';
import { ScanStops } from '@circlet/storage/core/store/scan-stops.ts';
import { StorageNode } from '@circlet/storage/core/node.ts';
import { Overtaking } from '@circlet/storage/core/replica/overtaking.ts';
import type { Locator } from '@circlet/storage/core/store/store.ts';
import { isCorruption, isDiskFull, isFatalStoreError } from '../disks/disk-errors.ts';
import type { Disk } from '../disk.ts';
import { FaultyStore } from '../disks/faulty-store.ts';
import { Hardware } from '../disks/hardware.ts';
import { StoreUse } from '../disks/store-use.ts';
import type { Process } from '../process.ts';
import { coldReads } from './cold-reads.ts';
import { Crash, identityOf, Pod } from './pod.ts';
import { CLUSTER, type PodEnv } from './pod-env.ts';

/** How often a pod with a full disk checks for free space, as the production pod does. */
const FULL_RETRY_MS = 5_000;

/** A simulated storage node. Its disk outlives its processes and can be replaced between boots. */
export class StoragePod extends Pod {
  readonly role = 'storage';
  disk: Disk;
  store: FaultyStore;
  host: Host<StorageEvent, StorageTimer, never> | undefined;
  node: StorageNode | undefined;
  /** Whether a crash during a sync loses the commit. By default every other one does. */
  losesUnsynced: boolean | undefined;
  private hardware: Hardware | undefined;
  private decoded: { readonly bytes: Uint8Array; readonly topology: Topology } | undefined;

  constructor(around: PodEnv, id: string, name: string, disk: Disk) {
    super(around, id, name);
    this.disk = disk;
    this.store = this.open();
  }

  /** The topology on the disk. Conditions read it after every event, so it is decoded only when it changes. */
  get storedTopology(): Topology | undefined {
    const bytes = this.store.readMeta('topology');
    if (bytes === undefined) return undefined;
    if (this.decoded === undefined || !equalBytes(this.decoded.bytes, bytes))
      this.decoded = { bytes, topology: decodeTopology(bytes) };
    return this.decoded.topology;
  }

  replaceDisk(disk: Disk): void {
    if (this.isRunning) throw new Error(`${this.id} is running`);
    this.disk = disk;
    this.store = this.open();
  }

  /** Lets `change` modify the closed files. The next boot sees the result. */
  changeDisk(change: (disk: Disk) => void): void {
    if (this.isRunning) throw new Error(`${this.id} is running`);
    change(this.disk);
    this.store = this.open(this.store);
  }

  private open(previous?: FaultyStore): FaultyStore {
    const { id } = this;
    const { watch } = this.env.options;
    const store = new FaultyStore(
      this.disk.open(),
      watch && {
        changed: (table, at, value) => watch.changed(id, table, at, value),
        recorded: (name, value) => watch.recorded(id, name, value),
      },
      previous,
    );
    const { deletesPerScan } = this.env.options;
    if (deletesPerScan !== undefined) store.stops = new ScanStops(previous?.stops?.saved, deletesPerScan);
    watch?.opened(id, store, previous?.isTorn ?? false);
    return store;
  }

  /**
   * Returns the root hash of a vnode's Merkle tree, or undefined until the tree is built. Only the checks
   * need it, so the node has no accessor: bracket access bypasses `private` and is still type-checked.
   */
  rootOf(vnode: number): string | undefined {
    const trees = this.node?.['components'].antiEntropy['state']?.trees;
    return trees?.isBuilt(vnode) === true ? fullHash(trees.hash(wholeVnode(vnode))) : undefined;
  }

  protected override boot(process: Process): void {
    try {
      this.host = this.newHost(process);
    } catch (error) {
      if (!isCorruption(error)) throw error;
      // The process exits, records the corruption and is restarted.
      this.disk.recordFailure?.(error);
      this.store = this.open(this.store);
      this.host = this.newHost(process);
    }
  }

  private newHost(process: Process): Host<StorageEvent, StorageTimer, never> {
    const { name, store, env } = this;
    const { options, founding, clusterKey, random } = env;
    const identity = identityOf('storage', name, random);
    const { coldReadMs } = options;
    const backups = options.backups?.(name, store);
    this.hardware = options.hardware && new Hardware(options.hardware(name));
    const build = (boot: string) => {
      this.node = new StorageNode({
        name,
        boot,
        cluster: CLUSTER,
        clusterKey,
        store,
        seed: random.u32(),
        founding: founding.members.some((member) => member.name === name) ? founding : undefined,
        hintKeysMax: options.hintKeysMax ?? 1_000_000,
        hintBytesMax: options.hintBytesMax ?? 2 ** 40,
        joins: options.joins?.(name) ?? { zone: 'default', weight: 1 },
        repair: options.repair,
        backups,
        ...(options.hostJobs && { hostJobs: options.hostJobs(name) }),
        ...(this.hardware && { volume: this.hardware.volume }),
        receiptMs: options.receiptMs,
        journalKeysMax: options.journalKeysMax,
        scanKeysMax: options.scanKeysMax,
        syncMs: () => this.host?.syncMs ?? 0,
        version: '0.0.0',
      });
      return this.metered(this.node, process);
    };
    return new Host<StorageEvent, StorageTimer, never>({
      ...this.hostOptions(process, identity),
      build,
      transaction: this.transaction(process),
      prefetch:
        coldReadMs === undefined
          ? undefined
          : coldReads((done) => env.time.after(coldReadMs * random.next(), () => process.run(done))),
      respond: () => undefined,
      isFatal: (error) => {
        if (isDiskFull(error)) this.onDiskFull(process);
        return error instanceof Crash || isFatalStoreError(error);
      },
      fatal: (error) => {
        this.disk.recordFailure?.(error);
        this.crash();
      },
    });
  }

  /** Wraps the node, to record and charge what each of its events does with the store. */
  private metered(node: StorageNode, process: Process): Machine<StorageEvent, StorageEffect> {
    const { store, hardware } = this;
    const { options } = this.env;
    const filler = options.filler?.(this.name);
    return {
      get mutations() {
        return node.mutations;
      },
      handle: (event, now) => {
        const use = new StoreUse(hardware && ((at) => hardware.read(at)));
        const prefetched = hardware && prefetchedFor(event);
        if (prefetched !== undefined) hardware?.prefetch(prefetched);
        store.event = { use, filler };
        try {
          return node.handle(event, now);
        } finally {
          store.event = undefined;
          const blockingReads = hardware?.endEvent(use, prefetched !== undefined) ?? 0;
          if (hardware !== undefined) process.busyMs = hardware.spentMs;
          options.costs?.handled(this.id, event, use, blockingReads);
        }
      },
    };
  }

  /** Charges the commit group to the node's hardware. Returns its sync, if that runs in the background. */
  private endGroup(process: Process, mayDefer: boolean): PendingSync | undefined {
    const { time, options } = this.env;
    if (this.hardware === undefined) return undefined;
    const { threadMs, diskMs, unsynced } = this.hardware.endGroup(time.nowMs);
    options.costs?.committed?.(this.id, threadMs + diskMs);
    const overtaking = mayDefer && unsynced !== undefined ? new Overtaking(unsynced) : undefined;
    process.spend(threadMs, overtaking === undefined ? diskMs : 0);
    return (
      overtaking && {
        start: (done) => time.after(process.busyForMs + diskMs, () => process.run(() => done(undefined))),
        finish: () => undefined,
        mayOvertake: (message) => overtaking.allows(message),
      }
    );
  }

  /** Closes the store. The exit that follows reopens it for inspection. */
  protected override shutDown(): void {
    this.host?.stop();
    try {
      this.store.close();
    } catch (error) {
      if (!isFatalStoreError(error)) throw error;
      this.disk.recordFailure?.(error);
    }
  }

  protected override onExit(): void {
    this.host = this.node = undefined;
    if (this.store.isUnsynced && (this.losesUnsynced ?? this.env.random.next() < 0.5))
      this.disk.loseUnsynced?.();
    else this.store.sync();
    this.store = this.open(this.store);
  }

  private transaction(process: Process): StoreTransaction {
    return {
      begin: () => this.store.begin(),
      commit: (_events, mayDefer) => {
        const { crashPoint, store, disk } = this;
        const { syncMs, commitMs } = this.env.options;
        let sync = this.endGroup(process, mayDefer);
        if (crashPoint === 'beforeCommit') this.die();
        if (crashPoint === 'inCommit') {
          store.sync();
          disk.markWal?.();
          store.commitUnobserved();
          disk.tearLastCommit?.(this.env.random.next);
        } else if (mayDefer && syncMs !== undefined && disk.commitUnsynced !== undefined) {
          sync = this.commitSlowly(process, syncMs);
        } else {
          const blockedMs = commitMs?.(this.name, store.uncommittedEntries) ?? 0;
          store.commit();
          if (mayDefer && blockedMs > 0) sync = this.block(process, blockedMs);
        }
        const isDeferred = crashPoint === 'inSync' && sync !== undefined && syncMs !== undefined;
        if (crashPoint !== undefined && !isDeferred) this.die();
        return sync;
      },
      rollback: () => {
        this.endGroup(process, false);
        this.store.rollback();
      },
    };
  }

  /** Blocks the process after a commit, and holds the commit's effects for as long. */
  private block(process: Process, ms: number): PendingSync {
    return {
      start: (done) => {
        process.block(ms);
        process.run(() => done(undefined));
      },
      finish: () => undefined,
      mayOvertake: () => false,
    };
  }

  /** Commits without the sync, which takes `syncMs` and goes on while the process is frozen. */
  private commitSlowly(process: Process, syncMs: number): PendingSync | undefined {
    const { store, disk } = this;
    const unsynced = store.commitUnsynced(() => disk.commitUnsynced?.());
    if (unsynced === undefined) return undefined;
    const overtaking = new Overtaking(unsynced.prefixes);
    return {
      start: (done) =>
        this.env.time.after(syncMs, () => {
          if (!process.isDead && this.crashPoint === 'inSync') {
            this.crash();
            return;
          }
          if (!process.isDead) store.sync();
          process.run(() => done(undefined));
        }),
      finish: () => store.sync(),
      mayOvertake: (message) => overtaking.allows(message),
    };
  }

  /** Refuses writes until a periodic probe finds free space, as the production pod does. */
  private onDiskFull(process: Process): void {
    const { store } = this;
    const { time } = this.env;
    if (store.readOnly) return;
    store.readOnly = true;
    const probe = () =>
      process.run(() => {
        if (process.isDead || this.store !== store) return;
        if (store.isFull) time.after(FULL_RETRY_MS, probe);
        else store.readOnly = false;
      });
    time.after(FULL_RETRY_MS, probe);
  }
}

/** Returns the row that the production pod loads on another thread before it handles the event. */
function prefetchedFor(event: StorageEvent): Locator | undefined {
  if (event.kind !== 'message' || !isReplicaRequest(event.message) || isListRequest(event.message))
    return undefined;
  const { key } = event.message;
  return { prefix: prefixOf(positionOf(key)), key };
}

import type { NoResponse } from '@circlet/coordinator/core/admin/operator-requests.ts';
import type { AtomicRequest, AtomicResponse } from '@circlet/coordinator/core/atomic/contract.ts';
import type { ApiEvent, Coordinator, LockEvent, StreamEvent } from '@circlet/coordinator/core/coordinator.ts';
import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import type { ListResponse, ListRequest } from '@circlet/coordinator/core/list/page.ts';
import type { LockRequest, LockResponse } from '@circlet/coordinator/core/locks/contract.ts';
import type { ClusterState } from '@circlet/coordinator/core/cluster/cluster-state.ts';
import type {
  SnapshotRequest,
  SnapshotResponse,
  TransactionRequest,
  TransactionResponse,
} from '@circlet/coordinator/core/transactions/contract.ts';
import type { WatchRequest, WatchResponse } from '@circlet/coordinator/core/watch/contract.ts';
import type { Submission } from '@circlet/coordinator/service/port.ts';
import { must } from '@circlet/shared/assert.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { decodeTopology, type Member, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import type { StorageNode } from '@circlet/storage/core/node.ts';
import type { Locator, Store, Table, SpaceUse } from '@circlet/storage/core/store/store.ts';
import { ClientCall } from './call.ts';
import { backupOf, copyOf, type Disk, memoryDisk, type NewDisk, restoredId, restoreOnto } from './disk.ts';
import { Operator } from './operator.ts';
import { CoordinatorPod } from './pods/coordinator-pod.ts';
import { type CrashPoint, identityOf } from './pods/pod.ts';
import { StoragePod } from './pods/storage-pod.ts';
import { CLUSTER, CLUSTER_MARK, type PodEnv } from './pods/pod-env.ts';
import type { ClockSkew } from './process.ts';
import type { Frame, Match, Tap, TapAction } from './tap.ts';
import { Trace } from './trace.ts';
import { VirtualBus } from './virtual-bus.ts';
import { VirtualTime } from './virtual-time.ts';
import type { WorldOptions } from './world-options.ts';
import { COORDINATOR_NAMES, zoneOf } from './zones.ts';

const START_MS_MAX = 20_000;
/** Errors that are not bugs: injected faults, and SQLite's messages for a corrupt file. */
const EXPECTED_ERRORS =
  /^(Crash|InjectedError|StoreDamaged|StoreOutdated): |disk image is malformed|file is not a database|disk I\/O error/;

/** A stream of changes at one coordinator. A pull gets no response if the coordinator dies. */
export interface WatchStream {
  pull(atMs: number, onResponse: (response: WatchResponse) => void): void;
  close(): void;
}

/**
 * A whole cluster in one thread. It runs the production state machines in the production host, on a simulated
 * clock, scheduler, bus and disks.
 *
 * Time advances only inside `run` and `until`, and the same seed always produces the same execution.
 */
export class World {
  readonly time = new VirtualTime();
  readonly bus: VirtualBus;
  readonly trace = new Trace();
  readonly storage: readonly string[];
  readonly coordinators: readonly string[];
  readonly clusterKey = sipKey(new Uint8Array(16).fill(7));
  /** How often each event was logged. */
  readonly logCounts = new Map<string, number>();
  readonly alarms: { readonly atMs: number; readonly pod: string; readonly notice: LogEvent }[] = [];
  readonly random: Prng;
  readonly operator = new Operator(this);
  private readonly options: WorldOptions;
  private readonly env: PodEnv;
  private readonly newDisk: NewDisk;
  private readonly pods = new Map<string, StoragePod | CoordinatorPod>();
  private readonly calls = new Map<number, ClientCall>();
  private readonly listings = new Map<number, (response: ListResponse | NoResponse) => void>();
  private readonly adminCalls = new Map<number, (response: CoordinatorResponse) => void>();
  private readonly atomicCalls = new Map<number, (response: AtomicResponse) => void>();
  private readonly lockCalls = new Map<number, (response: LockResponse) => void>();
  private readonly transactions = new Map<
    number,
    (response: TransactionResponse | SnapshotResponse) => void
  >();
  private readonly pulls = new Map<number, (response: WatchResponse) => void>();
  private lastCall = 0;

  constructor(options: WorldOptions) {
    this.options = options;
    this.random = new Prng(options.seed);
    this.newDisk = options.disks ?? memoryDisk;
    this.bus = new VirtualBus(this.time, this.random, CLUSTER);
    this.bus.onDelivery = (frame) => this.onDelivery(frame);
    this.storage = Array.from({ length: options.storage ?? 5 }, (_, i) => `n${i + 1}`);
    this.coordinators = COORDINATOR_NAMES.slice(0, options.coordinators ?? 2);
    const founders = this.storage.slice(0, this.storage.length - (options.spares ?? 0));
    this.env = {
      time: this.time,
      bus: this.bus,
      trace: this.trace,
      random: this.random,
      clusterKey: this.clusterKey,
      founding: {
        cluster: CLUSTER,
        vnodes: options.vnodes ?? 16,
        replicas: options.replicas ?? 3,
        members: founders.toSorted().map((name) => ({ name, zone: this.zoneOf(name), weight: 1 })),
      },
      options,
      zoneOf: (pod) => this.zoneOf(pod),
      onLog: (pod, notice) => this.onLog(pod, notice),
      onResponse: (call, response, ring) => this.onResponse(call, response, ring),
    };
    for (const name of this.storage) this.addStorage(name, name);
    for (const name of this.coordinators) this.addCoordinator(name);
    if (options.start !== false) this.startAll();
  }

  get nowMs(): number {
    return this.time.nowMs;
  }

  zoneOf(pod: string): string {
    return this.options.zoneOf?.(pod) ?? zoneOf(pod, this.options.zones);
  }

  /** Advances virtual time by `ms`. */
  run(ms: number): void {
    const untilMs = this.nowMs + ms;
    while (this.time.step(untilMs));
  }

  /**
   * Runs until the condition holds. Returns the elapsed milliseconds, or undefined if it still does not hold
   * after `maxMs`.
   */
  until(holds: () => boolean, maxMs: number): number | undefined {
    const startMs = this.nowMs;
    while (!holds()) if (!this.time.step(startMs + maxMs)) return holds() ? maxMs : undefined;
    return this.nowMs - startMs;
  }

  // ---- clients ----

  /** Submits a request to a coordinator. The response appears in the returned call as the world runs. */
  submit(
    coordinator: string,
    request: Submission,
    onResponse: (call: ClientCall) => void = () => undefined,
  ): ClientCall {
    const id = ++this.lastCall;
    const numbered = { ...request, id };
    const call = new ClientCall(coordinator, numbered, this.nowMs, onResponse);
    this.calls.set(id, call);
    this.trace.add(this.nowMs, `${coordinator} ${request.kind}`, request.key);
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver({ kind: 'request', request: numbered }));
    return call;
  }

  /** Submits a key listing request to a coordinator. */
  list(
    coordinator: string,
    request: Omit<ListRequest, 'id'>,
    onResponse: (response: ListResponse | NoResponse) => void,
  ): void {
    const id = ++this.lastCall;
    this.listings.set(id, onResponse);
    this.trace.add(this.nowMs, `${coordinator} list`, request.from);
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver({ kind: 'list', request: { ...request, id } }));
  }

  /** Gives a coordinator an operator's request, which `eventOf` builds from its id. */
  administer<R extends CoordinatorResponse>(
    coordinator: string,
    eventOf: (id: number) => ApiEvent,
  ): Promise<R> {
    const id = ++this.lastCall;
    const { promise, resolve } = Promise.withResolvers<R>();
    this.adminCalls.set(id, (response) => resolve(response as R));
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver(eventOf(id)));
    return promise;
  }

  /** Submits an operation on an atomic key to a coordinator. */
  submitAtomic(
    coordinator: string,
    request: Omit<AtomicRequest, 'id'>,
    onResponse: (response: AtomicResponse) => void,
  ): void {
    const id = ++this.lastCall;
    this.atomicCalls.set(id, onResponse);
    this.trace.add(this.nowMs, `${coordinator} atomic ${request.action.kind}`, request.key);
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver({ kind: 'atomic', request: { ...request, id } }));
  }

  submitTransaction(
    coordinator: string,
    request: Omit<TransactionRequest, 'id'>,
    onResponse: (response: TransactionResponse) => void,
  ): void {
    const id = ++this.lastCall;
    this.transactions.set(id, (response) => onResponse(response as TransactionResponse));
    this.trace.add(this.nowMs, `${coordinator} transaction`);
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver({ kind: 'transaction', request: { ...request, id } }));
  }

  /** Submits a read of several atomic keys to a coordinator. */
  submitSnapshot(
    coordinator: string,
    request: Omit<SnapshotRequest, 'id'>,
    onResponse: (response: SnapshotResponse) => void,
  ): void {
    const id = ++this.lastCall;
    this.transactions.set(id, (response) => onResponse(response as SnapshotResponse));
    this.trace.add(this.nowMs, `${coordinator} snapshot`);
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver({ kind: 'snapshot', request: { ...request, id } }));
  }

  /** Submits a request for a lock to a coordinator. Returns the function that ends its wait. */
  submitLock(
    coordinator: string,
    request: Omit<LockRequest, 'id'>,
    onResponse: (response: LockResponse) => void,
  ): (isRedirected: boolean) => void {
    const id = ++this.lastCall;
    this.lockCalls.set(id, onResponse);
    this.trace.add(this.nowMs, `${coordinator} lock ${request.action.kind}`, request.key);
    const pod = this.coordinatorPod(coordinator);
    const deliver = (event: LockEvent) => pod.process?.run(() => pod.host?.deliver(event));
    deliver({ kind: 'lock', request: { ...request, id } });
    return (isRedirected) => deliver({ kind: 'lockCancel', key: request.key, request: id, isRedirected });
  }

  /** Opens a stream of changes at a coordinator. */
  watch(coordinator: string, request: Omit<WatchRequest, 'stream'>): WatchStream {
    const stream = ++this.lastCall;
    this.trace.add(this.nowMs, `${coordinator} watch`, request.key);
    const pod = this.coordinatorPod(coordinator);
    const deliver = (event: StreamEvent) => pod.process?.run(() => pod.host?.deliver(event));
    deliver({ kind: 'watch', request: { ...request, stream } });
    return {
      pull: (atMs, onResponse) => {
        const id = ++this.lastCall;
        this.pulls.set(id, onResponse);
        deliver({ kind: 'watchPull', request: { id, stream, atMs } });
      },
      close: () => deliver({ kind: 'watchClose', stream }),
    };
  }

  private onResponse(id: number, response: CoordinatorResponse, ring: Ring | undefined): void {
    if (response.kind === 'waited') return;
    if (response.kind === 'watchBatch' || response.kind === 'watchEnded') {
      const onResponse = must(this.pulls.get(id), 'a pull gets one response');
      this.pulls.delete(id);
      this.trace.add(this.nowMs, `answer ${id} ${response.kind}`);
      onResponse(response);
      return;
    }
    if (response.kind === 'atomic') {
      const onResponse = must(this.atomicCalls.get(id), 'an atomic request gets one response');
      this.atomicCalls.delete(id);
      this.trace.add(this.nowMs, `answer ${id} ${response.result.kind}`);
      onResponse(response);
      return;
    }
    if (response.kind === 'lock') {
      const onResponse = must(this.lockCalls.get(id), 'a request for a lock gets one response');
      this.lockCalls.delete(id);
      this.trace.add(this.nowMs, `answer ${id} ${response.result.kind}`);
      onResponse(response);
      return;
    }
    if (this.adminCalls.has(id)) {
      this.adminCalls.get(id)?.(response);
      this.adminCalls.delete(id);
      return;
    }
    if (response.kind === 'transaction' || response.kind === 'snapshot') {
      const onResponse = must(this.transactions.get(id), 'a transaction gets one response');
      this.transactions.delete(id);
      this.trace.add(this.nowMs, `answer ${id} ${response.result.kind}`);
      onResponse(response);
      return;
    }
    if (response.kind === 'listed' || response.kind === 'noResponse') {
      this.trace.add(this.nowMs, `answer ${id} ${response.kind}`);
      this.listings.get(id)?.(response);
      this.listings.delete(id);
      return;
    }
    const call = must(this.calls.get(id), 'every response belongs to a call');
    if (call.isDone) throw new Error(`call ${id} got two responses`);
    this.calls.delete(id);
    this.trace.add(this.nowMs, `answer ${id} ${response.kind}`);
    call.end(response, this.nowMs, ring);
  }

  // ---- pods ----

  startAll(): void {
    for (const id of this.pods.keys()) if (!this.isRunning(id)) this.start(id);
    const isUp = () =>
      this.coordinators.every((name) => this.usable(name).length === this.env.founding.members.length);
    if (this.until(isUp, START_MS_MAX) === undefined) throw new Error('the cluster did not come up');
  }

  /** Adds a storage node without starting it. By default its disk is empty. */
  addStorage(id: string, name: string, disk = this.newDisk(this.newDiskId())): void {
    this.pods.set(id, new StoragePod(this.env, id, name, disk));
  }

  addCoordinator(id: string): void {
    this.pods.set(id, new CoordinatorPod(this.env, id, id));
  }

  start(id: string, skew = this.skewOf(id)): void {
    this.pod(id).start(skew);
  }

  /** Kills the process, losing uncommitted changes. The bus drops its subscriptions at once. */
  crash(id: string): void {
    this.pod(id).crash();
  }

  /**
   * Sends SIGTERM: the pod handles the events that have arrived and closes its store. The store is then
   * reopened for inspection.
   */
  stop(id: string): void {
    this.pod(id).stop();
  }

  /** Sends SIGUSR2: the pod leaves the cluster and then exits. */
  drain(id: string): void {
    const pod = this.storagePod(id);
    pod.addToTrace('drain');
    pod.process?.run(() => pod.host?.deliver({ kind: 'drain' }));
  }

  /**
   * Returns the pod's state in the newest topology, or 'stranger' if that topology does not name its current
   * disk.
   */
  memberState(id: string): Member['state'] | 'stranger' {
    const { newest } = this;
    const member = newest?.members.find(({ name }) => name === id);
    return member?.disk === this.store(id).disk ? member.state : 'stranger';
  }

  /** Arms a crash in the commit group that handles the next matching frame. */
  crashOn(id: string, match: Match, point: CrashPoint): void {
    this.pod(id).crashOn(match, point);
  }

  /** Disarms a crash that `crashOn` armed. Returns whether it was still pending. */
  disarmCrash(id: string): boolean {
    return this.pod(id).disarmCrash();
  }

  /** Returns whether the pod has been running at any time since `sinceMs`. */
  ranSince(id: string, sinceMs: number): boolean {
    return this.isRunning(id) || this.pod(id).diedMs >= sinceMs;
  }

  deathsOf(id: string): number {
    return this.pod(id).deaths;
  }

  restart(id: string, skew?: ClockSkew): void {
    const pod = this.pod(id);
    if (pod.isRunning) pod.crash();
    this.start(id, skew);
  }

  // ---- disks ----

  /** Lets `change` modify the files of a stopped pod. The next boot sees the result. */
  changeDisk(id: string, change: (disk: Disk) => void): void {
    this.storagePod(id).changeDisk(change);
  }

  /** Replaces the pod's disk with an empty one that has a new disk id. */
  wipe(id: string): void {
    this.replaceDisk(id, this.newDisk(this.newDiskId()));
  }

  /** Returns a backup of the pod's store, made by the production backup code. */
  takeBackup(id: string): readonly Uint8Array[] {
    const { store } = this.storagePod(id);
    store.sync();
    return backupOf(store);
  }

  /** Replaces the pod's disk with a new one, restored from a backup. */
  restore(id: string, cloneDisk: readonly Uint8Array[]): void {
    const disk = this.newDisk(restoredId(this.newDiskId()));
    this.replaceDisk(id, restoreOnto(disk, cloneDisk, this.clusterKey));
  }

  /** Returns a copy of the pod's disk with the same disk id. */
  cloneDisk(id: string): Disk {
    const { disk, store } = this.storagePod(id);
    store.sync();
    return disk.snapshot?.() ?? copyOf(store, this.newDisk);
  }

  replaceDisk(id: string, disk: Disk): void {
    this.storagePod(id).replaceDisk(disk);
  }

  /** Makes the disk full, with a reserve for `use` and the uses after it. `values` frees it again. */
  leaveRoomFor(id: string, use: SpaceUse): void {
    this.storagePod(id).store.room = use;
  }

  /** Gives the disk a size, so that it fills and empties with what the node stores. */
  limitDisk(id: string, bytes: number): void {
    this.storagePod(id).store.capacity = bytes;
  }

  /** Makes every write to the disk fail, as when even its reserve is gone, or frees it again. */
  fill(id: string, isFull: boolean): void {
    this.storagePod(id).store.isFull = isFull;
  }

  /**
   * Makes the next writing commit fail fatally, with its data kept or lost. Returns a function that disarms
   * the fault and reports whether a commit failed.
   */
  failCommit(id: string, how: 'kept' | 'lost' | undefined): () => boolean {
    const { store } = this.storagePod(id);
    store.commitFails = how;
    return () => {
      const hasFailed = store.commitFails === undefined;
      store.commitFails = undefined;
      return hasFailed;
    };
  }

  /** Returns whether the pod has a commit that is not durable yet. */
  isSyncing(id: string): boolean {
    return this.storagePod(id).store.isUnsynced;
  }

  /** Kills the process by a power failure, which loses a commit that is not synced yet. */
  cutPower(id: string): void {
    const pod = this.storagePod(id);
    pod.losesUnsynced = true;
    pod.crash();
    pod.losesUnsynced = undefined;
  }

  /** Makes an entry fail its checksum from now on. */
  corrupt(id: string, table: Table, at: Locator): boolean {
    return this.storagePod(id).store.corrupt(table, at);
  }

  damageValue(id: string, table: Table, at: Locator): void {
    this.storagePod(id).store.damageValue(table, at);
  }

  // ---- processes ----

  freeze(id: string): void {
    const pod = this.pod(id);
    pod.addToTrace('freeze');
    pod.process?.freeze();
  }

  thaw(id: string): void {
    const pod = this.pod(id);
    pod.addToTrace('thaw');
    pod.process?.thaw();
  }

  /** Delays every commit group of the current boot by `delayMs`. */
  slow(id: string, delayMs: number): void {
    const { process } = this.pod(id);
    if (process !== undefined) process.slowMs = delayMs;
  }

  /** Steps the pod's wall clock. */
  stepClock(id: string, ms: number): void {
    this.pod(id).process?.step(ms);
  }

  /** Moves the pod's monotonic clock forward. */
  jump(id: string, ms: number): void {
    this.pod(id).process?.jump(ms);
  }

  // ---- topology ----

  /**
   * Delivers a message as if from a coordinator with the node's own topology. Returns false if the node is
   * down or has no topology.
   */
  sendAsCoordinator(node: string, message: Message): boolean {
    const { process, host, store } = this.storagePod(node);
    const document = store.readMeta('topology');
    if (process === undefined || host === undefined || document === undefined) return false;
    const { topology, digest } = new Ring(decodeTopology(document), this.clusterKey);
    const identity = { ...identityOf('coordinator', 'p', this.random), cluster: CLUSTER_MARK };
    const from = { ...identity, toBoot: undefined, number: 0, epoch: topology.epoch, topology: digest };
    this.deliver(node, from, message);
    return true;
  }

  /** Hands a message to a node's machine, past the host's filter for duplicate frames. */
  deliver(node: string, from: FrameHeader, message: Message): void {
    const { process, host } = this.storagePod(node);
    process?.run(() => host?.deliver({ kind: 'message', from, message }));
  }

  /** The newest topology on any disk. */
  get newest(): Topology | undefined {
    const topologies = [...this.pods.values()].flatMap((pod) =>
      pod.role === 'storage' ? (pod.storedTopology ?? []) : [],
    );
    return topologies.toSorted((a, b) => b.epoch - a.epoch)[0];
  }

  // ---- the bus ----

  tap(match: Match, action: TapAction): Tap {
    return this.bus.tap(match, action);
  }

  /** Partitions the two sides: frames between them are dropped silently in both directions. */
  partition(left: string | readonly string[], right: string | readonly string[]): void {
    for (const [a, b] of pairs([left].flat(), [right].flat())) {
      this.partitionOneWay(a, b);
      this.partitionOneWay(b, a);
    }
  }

  partitionOneWay(from: string, to: string): void {
    this.trace.add(this.nowMs, `cut ${from}>${to}`);
    this.bus.partitionOneWay(from, to);
  }

  /** Partitions the pod from all other pods. */
  isolate(id: string): void {
    this.partition(
      id,
      [...this.pods.keys()].filter((other) => other !== id),
    );
  }

  heal(): void {
    this.trace.add(this.nowMs, 'heal');
    this.bus.heal();
  }

  // ---- inspection ----

  node(id: string): StorageNode {
    return must(this.storagePod(id).node, `${id} is not running`);
  }

  /** Returns the boot id of the running process, if there is one. */
  bootOf(id: string): string | undefined {
    return this.storagePod(id).host?.boot;
  }

  store(id: string): Store {
    return this.storagePod(id).store;
  }

  /** Returns the root hash of the pod's Merkle tree for a vnode, or undefined until the tree is built. */
  rootOf(id: string, vnode: number): string | undefined {
    return this.storagePod(id).rootOf(vnode);
  }

  /** Returns a coordinator's view of the cluster. */
  coordinator(id: string): ClusterState {
    return this.machineOf(id).clusterState;
  }

  machineOf(coordinator: string): Coordinator {
    return must(this.coordinatorPod(coordinator).machine, `${coordinator} is not running`);
  }

  isRunning(id: string): boolean {
    return this.pod(id).isRunning;
  }

  isFrozen(id: string): boolean {
    return this.pod(id).process?.isFrozen === true;
  }

  /** Returns the storage nodes to which this coordinator would send requests now. */
  usable(coordinator: string): readonly string[] {
    return this.coordinatorPod(coordinator).usable;
  }

  /** Reads the monotonic clock of the pod's latest boot. */
  monoMs(id: string): number {
    const { clock, busyMs } = must(this.pod(id).process, `${id} never ran`);
    // A commit group acts on the time at which it began.
    return clock.now().monoMs - busyMs;
  }

  wallMs(id: string): number {
    return must(this.pod(id).process, `${id} never ran`).clock.now().wallMs;
  }

  logCount(event: string): number {
    return this.logCounts.get(event) ?? 0;
  }

  // ---- callbacks from pods ----

  private onDelivery(frame: Frame): void {
    this.trace.add(this.nowMs, `${frame.from}>${frame.to}`, frame.bytes);
    this.pods.get(frame.to)?.onDelivery(frame);
  }

  /** Counts a log event. Throws if the event reports a bug in the pod, which fails the test. */
  private onLog(pod: string, notice: LogEvent): void {
    this.logCounts.set(notice.event, this.logCount(notice.event) + 1);
    this.options.watch?.logged(pod, notice);
    if (notice.event === 'drained') this.time.after(0, () => this.stop(pod));
    // A process raises this warning to an alarm if it lasts.
    if (notice.level !== 'alarm' && notice.event !== 'disk_not_in_topology') return;
    if (EXPECTED_ERRORS.test(String(notice.fields?.['error']))) return;
    this.alarms.push({ atMs: this.nowMs, pod, notice });
    if (notice.event === 'event_dropped' || notice.event === 'machine_discarded') {
      throw new Error(`${pod}: ${notice.event}: ${String(notice.fields?.['error'])}`);
    }
  }

  private newDiskId(): string {
    return Array.from({ length: 32 }, () => (this.random.u32() % 16).toString(16)).join('');
  }

  private skewOf(id: string): ClockSkew {
    if (this.options.skew !== undefined) return this.options.skew(id, this.random.next);
    const wallMs = 1.8e12 + (this.random.next() - 0.5) * 1000;
    return { monoMs: Math.floor(this.random.next() * DAY_MS), wallMs };
  }

  private pod(id: string): StoragePod | CoordinatorPod {
    return must(this.pods.get(id), `there is no pod ${id}`);
  }

  private storagePod(id: string): StoragePod {
    const pod = this.pod(id);
    if (pod.role !== 'storage') throw new Error(`${id} is not a storage node`);
    return pod;
  }

  private coordinatorPod(id: string): CoordinatorPod {
    const pod = this.pod(id);
    if (pod.role !== 'coordinator') throw new Error(`${id} is not a coordinator`);
    return pod;
  }
}

export const DAY_MS = 86_400_000;

function pairs(left: readonly string[], right: readonly string[]): readonly (readonly [string, string])[] {
  return left.flatMap((a) => right.map((b) => [a, b] as const));
}

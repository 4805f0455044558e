import type { Untold } from '@circlet/coordinator/core/admin/changes.ts';
import type { Answer, GetRequest, WriteRequest } from '@circlet/coordinator/core/client.ts';
import type { ListAnswer, ListRequest } from '@circlet/coordinator/core/list/listing.ts';
import type { Membership } from '@circlet/coordinator/core/cluster/cluster-state.ts';
import { must } from '@circlet/shared/assert.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { decodeTopology, type Member, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import type { StorageNode } from '@circlet/storage/core/node.ts';
import type { Locator, Store, Table } from '@circlet/storage/core/store/store.ts';
import { Call } from './call.ts';
import { backupOf, copyOf, type Disk, memoryDisk, type NewDisk, restoredId, restoredTo } from './disk.ts';
import { Operator } from './operator.ts';
import { CoordinatorPod } from './pods/coordinator-pod.ts';
import { type CrashPoint, identityOf } from './pods/pod.ts';
import { StoragePod } from './pods/storage-pod.ts';
import { CLUSTER, CLUSTER_MARK, type Surroundings } from './pods/surroundings.ts';
import type { ClockSkew } from './process.ts';
import type { Frame, Match, Tap, TapAction } from './tap.ts';
import { Trace } from './trace.ts';
import { VirtualBus } from './virtual-bus.ts';
import { VirtualTime } from './virtual-time.ts';
import type { WorldOptions } from './world-options.ts';

const COORDINATOR_NAMES = ['p', 'q', 'r', 's', 't', 'u'];
const START_MS_MAX = 20_000;
/** What was done to a pod on purpose, and what SQLite says of a damaged file. */
const EXPECTED =
  /^(Crash|InjectedError|StoreDamaged|StoreOutdated): |disk image is malformed|file is not a database|disk I\/O error/;

/**
 * A whole cluster in one thread and one seed: the machines that ship, in the host that ships, on a clock, a scheduler,
 * a bus and disks that obey the test. Nothing happens but inside `run` and `until`, and the same seed makes the same
 * world do the same things.
 */
export class World {
  readonly time = new VirtualTime();
  readonly bus: VirtualBus;
  readonly trace = new Trace();
  readonly storage: readonly string[];
  readonly coordinators: readonly string[];
  readonly clusterKey = sipKey(new Uint8Array(16).fill(7));
  /** How often each notice was raised. */
  readonly noticed = new Map<string, number>();
  readonly alarms: { readonly atMs: number; readonly pod: string; readonly notice: LogEvent }[] = [];
  readonly random: Prng;
  readonly operator = new Operator(this);
  private readonly options: WorldOptions;
  private readonly around: Surroundings;
  private readonly newDisk: NewDisk;
  private readonly pods = new Map<string, StoragePod | CoordinatorPod>();
  private readonly calls = new Map<number, Call>();
  private readonly listings = new Map<number, (answer: ListAnswer | Untold) => void>();
  private lastCall = 0;

  constructor(options: WorldOptions) {
    this.options = options;
    this.random = new Prng(options.seed);
    this.newDisk = options.disks ?? memoryDisk;
    this.bus = new VirtualBus(this.time, this.random, CLUSTER);
    this.bus.onDelivery = (frame) => this.delivered(frame);
    this.storage = Array.from({ length: options.storage ?? 5 }, (_, i) => `n${i + 1}`);
    this.coordinators = COORDINATOR_NAMES.slice(0, options.coordinators ?? 2);
    const founders = this.storage.slice(0, this.storage.length - (options.spares ?? 0));
    this.around = {
      time: this.time,
      bus: this.bus,
      trace: this.trace,
      random: this.random,
      clusterKey: this.clusterKey,
      founding: {
        cluster: CLUSTER,
        vnodes: options.vnodes ?? 16,
        replicas: options.replicas ?? 3,
        members: founders.map((name, i) => ({ name, zone: zoneOf(i, options.zones ?? 1), weight: 1 })),
      },
      options,
      noticed: (pod, notice) => this.notice(pod, notice),
      answered: (call, answer) => this.answered(call, answer),
    };
    for (const name of this.storage) this.addStorage(name, name);
    for (const name of this.coordinators) this.addCoordinator(name);
    if (options.start !== false) this.startAll();
  }

  get nowMs(): number {
    return this.time.nowMs;
  }

  /** Lets `ms` pass. */
  run(ms: number): void {
    const untilMs = this.nowMs + ms;
    while (this.time.step(untilMs));
  }

  /** Runs until it holds; the milliseconds that took, or undefined if `maxMs` were not enough. */
  until(holds: () => boolean, maxMs: number): number | undefined {
    const startMs = this.nowMs;
    while (!holds()) if (!this.time.step(startMs + maxMs)) return holds() ? maxMs : undefined;
    return this.nowMs - startMs;
  }

  // ---- clients ----

  /** Hands a request to a coordinator; the answer appears in the call when virtual time makes it. */
  ask(
    coordinator: string,
    request: Omit<GetRequest, 'id'> | Omit<WriteRequest, 'id'>,
    answered: (call: Call) => void = () => undefined,
  ): Call {
    const id = ++this.lastCall;
    const whole = request.kind === 'get' ? { ...request, id } : { ...request, id };
    const call = new Call(coordinator, whole, this.nowMs, answered);
    this.calls.set(id, call);
    this.trace.add(this.nowMs, `${coordinator} ${request.kind}`, request.key);
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver({ kind: 'request', request: whole }));
    return call;
  }

  /** Asks a coordinator which keys there are. */
  list(
    coordinator: string,
    request: Omit<ListRequest, 'id'>,
    answered: (answer: ListAnswer | Untold) => void,
  ): void {
    const id = ++this.lastCall;
    this.listings.set(id, answered);
    this.trace.add(this.nowMs, `${coordinator} list`, request.from);
    const pod = this.coordinatorPod(coordinator);
    pod.process?.run(() => pod.host?.deliver({ kind: 'list', request: { ...request, id } }));
  }

  private answered(id: number, answer: Answer): void {
    if (answer.kind === 'listed' || answer.kind === 'untold') {
      this.trace.add(this.nowMs, `answer ${id} ${answer.kind}`);
      this.listings.get(id)?.(answer);
      this.listings.delete(id);
      return;
    }
    const call = must(this.calls.get(id), 'only calls are answered');
    if (call.isOver) throw new Error(`call ${id} was answered twice`);
    this.calls.delete(id);
    this.trace.add(this.nowMs, `answer ${id} ${answer.kind}`);
    call.end(answer, this.nowMs, this.coordinator(call.coordinator).ring);
  }

  // ---- pods ----

  startAll(): void {
    for (const id of this.pods.keys()) if (!this.isRunning(id)) this.start(id);
    const isUp = () =>
      this.coordinators.every((name) => this.usable(name).length === this.around.founding.members.length);
    if (this.until(isUp, START_MS_MAX) === undefined) throw new Error('the cluster did not come up');
  }

  /** A pod more, not started: by default one with an empty disk. */
  addStorage(id: string, name: string, disk = this.newDisk(this.newDiskId())): void {
    this.pods.set(id, new StoragePod(this.around, id, name, disk));
  }

  addCoordinator(id: string): void {
    this.pods.set(id, new CoordinatorPod(this.around, id, id));
  }

  start(id: string, skew = this.skewOf(id)): void {
    this.pod(id).start(skew);
  }

  /** The process is gone, with all that was not committed; the bus knows at once that nobody listens. */
  crash(id: string): void {
    this.pod(id).crash();
  }

  /** SIGTERM: what has arrived is handled and answered, then the store is closed. It is open again for whoever looks. */
  stop(id: string): void {
    this.pod(id).stop();
  }

  /** SIGUSR2: the pod leaves, and ends by itself when it has. */
  drain(id: string): void {
    const pod = this.storagePod(id);
    pod.note('drain');
    pod.process?.run(() => pod.host?.deliver({ kind: 'drain' }));
  }

  /** What the newest topology that any pod has says of this one's disk. */
  memberState(id: string): Member['state'] | 'stranger' {
    const { newest } = this;
    const member = newest?.members.find(({ name }) => name === id);
    return member?.disk === this.store(id).disk ? member.state : 'stranger';
  }

  /** Dies in the turn that handles the next frame of this kind. */
  crashOn(id: string, match: Match, point: CrashPoint): void {
    this.pod(id).crashOn(match, point);
  }

  /** The crash that was planned for this pod will not come about; whether it has not until now. */
  forgetCrash(id: string): boolean {
    return this.pod(id).forgetCrash();
  }

  /** Whether the pod runs, or did at some time since. */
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

  /** Dead pods change disks: whatever `change` does to the closed files is what the next process finds. */
  changeDisk(id: string, change: (disk: Disk) => void): void {
    this.storagePod(id).changeDisk(change);
  }

  /** The disk is lost: the pod will start with an empty one under a new disk id. */
  wipe(id: string): void {
    this.replaceDisk(id, this.newDisk(this.newDiskId()));
  }

  /** What a backup of the pod has that is made now, as `storage/src/backup` makes it. */
  backedUp(id: string): readonly Uint8Array[] {
    return backupOf(this.storagePod(id).store);
  }

  /** The disk is lost, and a backup restored to a new one before the pod starts again. */
  restore(id: string, backup: readonly Uint8Array[]): void {
    const disk = this.newDisk(restoredId(this.newDiskId()));
    this.replaceDisk(id, restoredTo(disk, backup, this.clusterKey));
  }

  /** The very disk, copied as it is now. */
  backup(id: string): Disk {
    const { disk, store } = this.storagePod(id);
    return disk.snapshot?.() ?? copyOf(store, this.newDisk);
  }

  replaceDisk(id: string, disk: Disk): void {
    this.storagePod(id).replaceDisk(disk);
  }

  /** The disk has no room, or has it again. */
  fill(id: string, isFull: boolean): void {
    this.storagePod(id).store.isFull = isFull;
  }

  /** The next commit that writes fails; the process has to end. What is returned takes it back, and says whether one failed. */
  failCommit(id: string, how: 'kept' | 'lost' | undefined): () => boolean {
    const { store } = this.storagePod(id);
    store.commitFails = how;
    return () => {
      const hasFailed = store.commitFails === undefined;
      store.commitFails = undefined;
      return hasFailed;
    };
  }

  /** A row fails its checksum from now on. */
  rot(id: string, table: Table, at: Locator): boolean {
    return this.storagePod(id).store.rot(table, at);
  }

  // ---- processes ----

  freeze(id: string): void {
    const pod = this.pod(id);
    pod.note('freeze');
    pod.process?.freeze();
  }

  thaw(id: string): void {
    const pod = this.pod(id);
    pod.note('thaw');
    pod.process?.thaw();
  }

  /** Every turn of this life takes so much longer. */
  slow(id: string, turnMs: number): void {
    const { process } = this.pod(id);
    if (process !== undefined) process.slowMs = turnMs;
  }

  /** The pod's wall clock is set. */
  stepClock(id: string, ms: number): void {
    this.pod(id).process?.step(ms);
  }

  /** The pod's monotonic clock leaps. */
  jump(id: string, ms: number): void {
    this.pod(id).process?.jump(ms);
  }

  // ---- topology ----

  /** Hands a running pod a message as from a coordinator that has the pod's own topology; false when there is no such pod. */
  tellAsCoordinator(node: string, message: Message): boolean {
    const { process, host, store } = this.storagePod(node);
    const document = store.readMeta('topology');
    if (process === undefined || host === undefined || document === undefined) return false;
    const { topology, digest } = new Ring(decodeTopology(document), this.clusterKey);
    const identity = { ...identityOf('coordinator', 'p', this.random), cluster: CLUSTER_MARK };
    const from = { ...identity, toBoot: undefined, number: 0, epoch: topology.epoch, topology: digest };
    process.run(() => host.deliver({ kind: 'message', from, message }));
    return true;
  }

  /** The newest topology on any disk. */
  get newest(): Topology | undefined {
    const topologies = [...this.pods.values()].flatMap((pod) => {
      const stored = pod.role === 'storage' ? pod.store.readMeta('topology') : undefined;
      return stored === undefined ? [] : [decodeTopology(stored)];
    });
    return topologies.toSorted((a, b) => b.epoch - a.epoch)[0];
  }

  // ---- the bus ----

  tap(match: Match, action: TapAction): Tap {
    return this.bus.tap(match, action);
  }

  /** No frame gets from one side to the other, and no sender learns it. */
  cut(left: string | readonly string[], right: string | readonly string[]): void {
    for (const [a, b] of pairs([left].flat(), [right].flat())) {
      this.cutOneWay(a, b);
      this.cutOneWay(b, a);
    }
  }

  cutOneWay(from: string, to: string): void {
    this.trace.add(this.nowMs, `cut ${from}>${to}`);
    this.bus.cutOneWay(from, to);
  }

  /** Cut off from everybody but itself. */
  isolate(id: string): void {
    this.cut(
      id,
      [...this.pods.keys()].filter((other) => other !== id),
    );
  }

  heal(): void {
    this.trace.add(this.nowMs, 'heal');
    this.bus.heal();
  }

  // ---- what a test may look at ----

  node(id: string): StorageNode {
    return must(this.storagePod(id).node, `${id} is not running`);
  }

  /** Of the process that runs now, if any. */
  bootOf(id: string): string | undefined {
    return this.storagePod(id).host?.boot;
  }

  store(id: string): Store {
    return this.storagePod(id).store;
  }

  /** Of the pod's Merkle tree of a vnode; undefined while it is not complete. */
  rootOf(id: string, vnode: number): string | undefined {
    return this.storagePod(id).rootOf(vnode);
  }

  /** What a coordinator knows of the cluster. */
  coordinator(id: string): Membership {
    return must(this.coordinatorPod(id).machine, `${id} is not running`).membership;
  }

  isRunning(id: string): boolean {
    return this.pod(id).isRunning;
  }

  isFrozen(id: string): boolean {
    return this.pod(id).process?.isFrozen === true;
  }

  /** Storage pods to which this coordinator would send work now. */
  usable(coordinator: string): readonly string[] {
    return this.coordinatorPod(coordinator).usable;
  }

  /** What the clock of the pod's last life shows. */
  monoMs(id: string): number {
    return must(this.pod(id).process, `${id} never ran`).clock.now().monoMs;
  }

  wallMs(id: string): number {
    return must(this.pod(id).process, `${id} never ran`).clock.now().wallMs;
  }

  noticesOf(event: string): number {
    return this.noticed.get(event) ?? 0;
  }

  // ---- what pods do ----

  private delivered(frame: Frame): void {
    this.trace.add(this.nowMs, `${frame.from}>${frame.to}`, frame.bytes);
    this.pods.get(frame.to)?.delivered(frame);
  }

  /** A pod that meets its own bug fails the test that made it happen. */
  private notice(pod: string, notice: LogEvent): void {
    this.noticed.set(notice.event, this.noticesOf(notice.event) + 1);
    this.options.watch?.noticed(pod, notice);
    if (notice.event === 'drained') this.time.after(0, () => this.stop(pod));
    if (notice.level !== 'alarm') return;
    if (EXPECTED.test(String(notice.fields?.['error']))) return;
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
    if (pod.role !== 'storage') throw new Error(`${id} is no storage pod`);
    return pod;
  }

  private coordinatorPod(id: string): CoordinatorPod {
    const pod = this.pod(id);
    if (pod.role !== 'coordinator') throw new Error(`${id} is no coordinator`);
    return pod;
  }
}

function zoneOf(member: number, zones: number): string {
  return zones === 1 ? 'default' : `z${(member % zones) + 1}`;
}

export const DAY_MS = 86_400_000;

function pairs(left: readonly string[], right: readonly string[]): readonly (readonly [string, string])[] {
  return left.flatMap((a) => right.map((b) => [a, b] as const));
}

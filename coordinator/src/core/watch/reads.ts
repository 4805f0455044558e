import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicKeys } from '../atomic/atomic-keys.ts';
import { liveValue } from '../atomic/results.ts';
import { scopeOf } from '../atomic/scope.ts';
import { Failed, type Flow } from '../flow/flow.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { ListOperation } from '../list/listing.ts';
import type { ListResponse } from '../list/page.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { Operations } from '../rpc/operations.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { Quorum } from '../client.ts';
import { majorityOfOwners } from '../request/quorum.ts';
import { quorumOf } from './owner-set.ts';
import { atomicKeyReadOf, type KeyRead, keyReadOf } from './key-read.ts';

/** Reads keys for watches. Each call gets one result, which is undefined after a failure. */
export interface Reads {
  /** The time against which expiry is judged, in milliseconds since 1970. */
  readonly atMs: number;
  setTime(atMs: number): void;
  /** `reportedBy` is an owner that has reported a change of the key. */
  get(key: FullKey, reportedBy: string | undefined, done: (keyRead: KeyRead | undefined) => void): void;
  /** Lists the first keys from `from` up to `end`, exclusive. */
  list(from: Uint8Array, end: Uint8Array, done: (page: ListResponse | undefined) => void): void;
}

const TIMEOUT_MS = 5_000;
const PAGE_KEYS = 256;

/**
 * Runs strict reads and listings, and linearizable gets of atomic keys. They bypass the limit on requests, because
 * `ReadQueue` has its own. Large values share the memory budget of clients' reads.
 */
export class QuorumReads implements Reads {
  private readonly cycle: CoordinatorCycle;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  private readonly requests: ActiveRequests;
  private readonly scheduler: Scheduler;
  private readonly atomicKeys: AtomicKeys;
  /** The time of the streams' requests minus the monotonic clock. */
  private zeroMs = 0;

  constructor(
    cycle: CoordinatorCycle,
    scheduler: Scheduler,
    clusterState: ClusterState,
    operations: Operations,
    requests: ActiveRequests,
    atomicKeys: AtomicKeys,
  ) {
    this.cycle = cycle;
    this.clusterState = clusterState;
    this.operations = operations;
    this.requests = requests;
    this.scheduler = scheduler;
    this.atomicKeys = atomicKeys;
  }

  get atMs(): number {
    return Math.round(this.zeroMs + this.cycle.nowMs);
  }

  setTime(atMs: number): void {
    this.zeroMs = atMs - this.cycle.nowMs;
  }

  get(key: FullKey, reportedBy: string | undefined, done: (keyRead: KeyRead | undefined) => void): void {
    if (!this.clusterState.isConnected) return done(undefined);
    const read = isAtomicKey(key) ? this.readAtomic(key) : this.read(key, reportedBy);
    this.scheduler.start(read, (result) => done(result instanceof Failed ? undefined : result));
  }

  private *readAtomic(key: FullKey): Flow<KeyRead> {
    const { atMs } = this;
    const scope = scopeOf('internal', { atMs, timeoutMs: TIMEOUT_MS }, this.cycle.nowMs);
    const read = yield* this.atomicKeys.get(scope, key);
    const value = liveValue(read.value);
    return atomicKeyReadOf(this.operations.digestKey, key, value && { ...value, atMs }, read);
  }

  private *read(key: FullKey, reportedBy: string | undefined): Flow<KeyRead> {
    const { quorum, atMs } = this;
    const action = {
      quorum,
      atMs,
      atLeast: undefined,
      deadlineMs: this.cycle.nowMs + TIMEOUT_MS,
      reportedBy,
    };
    const { read } = yield* this.requests.read('internal', key, action);
    return keyReadOf(this.operations.digestKey, key, read);
  }

  list(from: Uint8Array, end: Uint8Array, done: (page: ListResponse | undefined) => void): void {
    const { cycle, operations, atMs } = this;
    if (!this.clusterState.isConnected) {
      done(undefined);
      return;
    }
    const id = cycle.nextId();
    const { r, levels } = this.quorum;
    const request = { id, from, end, limit: PAGE_KEYS, r, rLevel: levels?.r, atMs, timeoutMs: TIMEOUT_MS };
    operations.begin(new ListOperation(id, request, cycle.nowMs + TIMEOUT_MS, done));
  }

  private get quorum(): Quorum {
    const { ring } = this.operations;
    const majority = majorityOfOwners(ring.topology.replicas, TIMEOUT_MS);
    const r = quorumOf(ring);
    return r === majority.r ? majority : { ...majority, r, w: r, pr: r, pw: r, levels: undefined };
  }
}

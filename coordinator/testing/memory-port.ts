import {
  contextOf,
  contextWith,
  delta,
  isAtLeast,
  singleAttemptWrites,
} from '@circlet/shared/causality/context.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import {
  emptyState,
  findWrite,
  type KeyState,
  liveSiblings,
  merge,
  stateOfOnly,
} from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import type { BusFault, BusSplit } from '@circlet/shared/host/ports.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import { ListOrder } from '@circlet/shared/protocol/coordinator-node/list-order.ts';
import type { UsagePage } from '@circlet/shared/protocol/operator-node/usage.ts';
import { PreferenceLists } from '@circlet/shared/ring/preference-list.ts';
import { Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import type { UsageRequest, UsageResponse } from '../src/core/admin/operator-requests.ts';
import type { AtomicFailure, AtomicRequest, AtomicResponse } from '../src/core/atomic/contract.ts';
import type { Failure, Outcome } from '../src/core/client.ts';
import type { ClientResponse } from '../src/core/responses.ts';
import { callback, Failed, type Flow } from '../src/core/flow/flow.ts';
import { Scheduler } from '../src/core/flow/scheduler.ts';
import type { CompletedRead, ReadAction } from '../src/core/request/active-requests.ts';
import { CoordinatorCycle } from '../src/core/cycle.ts';
import { flowOf } from '../src/core/kinds/flow-of.ts';
import { isAllOnOwners } from '../src/core/request/last-write.ts';
import type { Run, RunEnv, WriteAction } from '../src/core/request/run.ts';
import type { Written } from '../src/core/write/write.ts';
import { MemoryAtomicKeys } from './memory-atomic-keys.ts';
import { nodeReport as pulseOf } from './node-report.ts';
import type { ListResponse, ListRequest } from '../src/core/list/page.ts';
import type { WatchRequest } from '../src/core/watch/contract.ts';
import { ScriptedWatch } from './scripted-watch.ts';
import type { CoordinatorPort, NodeStatus, Submission } from '../src/service/port.ts';

export type Action = (ReadAction & { readonly kind: 'read' }) | (WriteAction & { readonly kind: 'write' });

export const CLUSTER_KEY = sipKey(new Uint8Array(16).fill(7));

/**
 * Simulates a coordinator and its replicas with one in-memory map. It uses the real kinds of write, merge and contexts,
 * so the HTTP layer meets siblings, tombstones, stale contexts and failures.
 */
export class MemoryPort implements CoordinatorPort {
  /**
   * Client requests, in order. Requests for the bucket registry, whose bucket starts with NUL, are left out.
   */
  readonly submitted: Submission[] = [];
  /** The steps that clients' writes have taken, in order. */
  readonly actions: Action[] = [];
  /** How long each of those steps takes. */
  actionMs = 0;
  readonly atomicSubmitted: Omit<AtomicRequest, 'id'>[] = [];
  readonly listed: Omit<ListRequest, 'id'>[] = [];
  readonly watches: ScriptedWatch[] = [];
  /** The number of reachable replicas, of N = 3. The others count as down. */
  up = 3;
  siblingsMax = 1_000;
  /** Vnodes that every listing reports as missing. */
  missing: readonly number[] = [];
  /** Failures to return for the next client requests, in order. */
  readonly failures: Failure[] = [];
  readonly atomicFailures: AtomicFailure[] = [];
  /** What each node reports as its counts. The others do not respond. */
  readonly usagePages = new Map<string, UsagePage>();
  /** Awaited before each client request is handled. */
  hold: (() => Promise<void>) | undefined;
  readonly cluster = new MemoryCluster();
  private readonly states = new Map<string, KeyState>();
  private readonly atomicKeys = new MemoryAtomicKeys();
  private counter = 0;
  private readonly scheduler = new Scheduler(new CoordinatorCycle());
  private readonly env: RunEnv = {
    read: (run, action) =>
      this.perform(run, { ...action, kind: 'read' }, (failure) =>
        this.read(run.request.key, action, failure),
      ),
    write: (run, action) =>
      this.perform(run, { ...action, kind: 'write' }, (failure) =>
        this.write(run.request.key, action, failure),
      ),
    etagKey: CLUSTER_KEY,
    nowMs: () => this.actions.length * this.actionMs,
    replicas: () => this.cluster.replicas,
    isAllOnOwners: () => isAllOnOwners(this.cluster.ring?.topology, (node) => this.cluster.node(node)),
  };

  async submit(request: Submission): Promise<ClientResponse> {
    const isFromClient = request.key[1] !== 0;
    if (isFromClient) this.submitted.push(request);
    if (isFromClient) await this.hold?.();
    const result =
      request.kind === 'get'
        ? this.read(request.key, request, isFromClient ? this.failures.shift() : undefined)
        : await new Promise<ClientResponse | Failed>((resolve) => {
            this.scheduler.start(flowOf(this.env, { ...request, id: 0 }, this.env.nowMs()), resolve);
            this.scheduler.run();
          });
    return result instanceof Failed ? { kind: 'failed', failure: result.failure } : result;
  }

  private perform<T>({ request }: Run, action: Action, run: (injected?: Failure) => T | Failed): Flow<T> {
    const isFromClient = request.key[1] !== 0;
    if (isFromClient) this.actions.push(action);
    return callback<T>((done) => done(run(isFromClient ? this.failures.shift() : undefined)));
  }

  async atomic(request: Omit<AtomicRequest, 'id'>): Promise<AtomicResponse> {
    this.atomicSubmitted.push(request);
    const outcome = request.action.kind === 'get' ? undefined : 'none';
    const failure: AtomicFailure | undefined =
      this.up < 2
        ? { code: 'quorum_unavailable', need: 2, got: this.up, from: 'owners', outcome }
        : this.atomicFailures.shift();
    if (failure !== undefined) return { kind: 'atomic', result: { kind: 'failed', failure }, reports: [] };
    return { kind: 'atomic', result: this.atomicKeys.run(request) };
  }

  /** Lists keys as a single up-to-date owner would. */
  async list(request: Omit<ListRequest, 'id'>): Promise<ListResponse> {
    this.listed.push(request);
    const { from, end, limit, atMs } = request;
    const order = new ListOrder(request);
    const names = [...this.states]
      .map(([name, state]) => ({ key: Buffer.from(name, 'latin1') as Buffer, state: asOf(state, atMs) }))
      .filter(({ state }) => liveSiblings(state).length > 0)
      .map(({ key, state }) => ({ key, isUnsure: state.siblings.length > 1 }))
      .concat(this.atomicKeys.liveKeys(atMs).map((key) => ({ key, isUnsure: false })))
      .filter(({ key }) => Buffer.compare(key, from) >= 0 && Buffer.compare(key, end) < 0)
      .toSorted((a, b) => order.compare(a.key, b.key))
      .filter(({ key }, i, all) => i === 0 || order.isAhead(key, order.afterLive(all[i - 1]?.key ?? key)));
    const page = names.slice(0, limit);
    const last = page.at(-1);
    return {
      kind: 'listed',
      names: page,
      next: last === undefined || page.length === names.length ? undefined : order.afterLive(last.key),
      missing: this.missing,
      unreadable: this.missing,
    };
  }

  async usage({ node, after, limit }: Omit<UsageRequest, 'id'>): Promise<UsageResponse> {
    const page = this.usagePages.get(node);
    if (page === undefined) return { kind: 'noResponse', why: 'silent' };
    return {
      kind: 'usage',
      ...page,
      buckets: page.buckets.filter(({ name }) => name > after).slice(0, limit),
    };
  }

  transaction(): never {
    throw new Error('transactions are tested on a cluster');
  }

  snapshot(): never {
    throw new Error('snapshots are tested on a cluster');
  }

  lock(): never {
    throw new Error('locks are tested on a cluster');
  }

  watch(request: Omit<WatchRequest, 'stream'>): ScriptedWatch {
    const watch = new ScriptedWatch(request);
    this.watches.push(watch);
    return watch;
  }

  stateOf(key: Uint8Array): KeyState {
    return this.states.get(latin1(key)) ?? emptyState;
  }

  /** The number of stored keys. */
  get keys(): number {
    return this.states.size;
  }

  /** Changes a stored state directly, as a bad disk or a bug might. */
  alter(key: Uint8Array, change: (state: KeyState) => KeyState): void {
    this.states.set(latin1(key), change(this.stateOf(key)));
  }

  private shortOf(need: number, outcome: Outcome | undefined): Failure | undefined {
    return need <= this.up
      ? undefined
      : { code: 'quorum_unavailable', need, got: this.up, from: 'any', outcome };
  }

  private read(
    key: Uint8Array,
    { quorum, atLeast, atMs }: Pick<ReadAction, 'quorum' | 'atLeast' | 'atMs'>,
    failure = this.shortOf(Math.max(quorum.r, quorum.pr), undefined),
  ): CompletedRead | Failed {
    const isPartial = failure?.code === 'quorum_unavailable' && quorum.withoutOwners === 'proceed';
    if (failure !== undefined && !isPartial) return new Failed(failure);
    const state = asOf(this.stateOf(key), atMs);
    if (atLeast !== undefined && !isAtLeast(state, atLeast)) return new Failed({ code: 'stale_replicas' });
    return {
      kind: 'read',
      read: { state, context: contextOf(state, new Set()), atMs, isPartial },
      isDegraded: false,
    };
  }

  private write(
    key: Uint8Array,
    { quorum, write, context, found }: WriteAction,
    failure = this.shortOf(Math.max(quorum.w, quorum.pw), 'none'),
  ): Written | Failed {
    if (failure !== undefined) return new Failed(failure);
    const state = asOf(this.stateOf(key), write.writtenAtMs);
    const isMismatch = state.siblings.some(
      ({ writeId }) =>
        write.keyed && writeId.slice(0, 8) === write.writeId.slice(0, 8) && writeId !== write.writeId,
    );
    if (isMismatch && found === undefined) return new Failed({ code: 'idempotency_mismatch' });
    const dots = findWrite(state, write.writeId)?.dots ?? [
      { actor: 'node-1.AAAAAAAAAAA.1', counter: ++this.counter },
    ];
    const next =
      found?.state ??
      merge(state, delta(context, { ...write, dots }), new Set(singleAttemptWrites(context))).state;
    if (next.siblings.length > state.siblings.length && next.siblings.length > this.siblingsMax)
      return new Failed({ code: 'too_many_siblings' });
    this.states.set(latin1(key), next);
    return {
      kind: 'written',
      context: contextWith(context, write.writeId, dots, false),
      writeId: write.writeId,
    };
  }
}

/** Returns a state whose history contains only these siblings. */
export function restrictedTo(siblings: KeyState['siblings']): KeyState {
  return stateOfOnly(siblings);
}

export const NODES = ['node-1', 'node-2', 'node-3', 'node-4'] as const;

export const TOPOLOGY: Topology = {
  cluster: 'test',
  generation: 'incarnation-0001',
  epoch: 3,
  replicas: 3,
  members: NODES.map((name, i) => ({
    name,
    disk: `${i}`.repeat(32),
    zone: `zone-${i}`,
    weight: 1,
    state: name === 'node-4' ? ('leaving' as const) : ('active' as const),
  })),
  owners: Array.from({ length: 8 }, (_, vnode) => [0, 1, 2, 3].filter((i) => i !== vnode % 4)),
  move: undefined,
  reaping: undefined,
  reaped: undefined,
  lost: [],
};

export class MemoryCluster {
  readonly clusterId: string = 'test';
  readonly version = '1.2.3';
  readonly replicas = 3;
  ring: Ring | undefined = new Ring(TOPOLOGY, CLUSTER_KEY);
  connected = true;
  busFault: BusFault | undefined;
  busSplit: BusSplit | undefined;
  isSettled = true;
  readonly status = new Map<string, NodeStatus>(
    NODES.map((name) => [name, { reachable: true, lastReport: nodeReport({}) }]),
  );

  node(name: string): NodeStatus {
    return this.status.get(name) ?? { reachable: false, lastReport: undefined };
  }

  preferences(vnode: number) {
    if (this.ring === undefined) throw new Error('no ring');
    return new PreferenceLists(this.ring).of(vnode);
  }
}

export function nodeReport(parts: Partial<HeartbeatAck>): HeartbeatAck {
  return pulseOf({ version: '1.2.3', keys: 10, bytes: 1000, ...parts });
}

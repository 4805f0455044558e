import { must } from '@circlet/shared/assert.ts';
import type { Dot } from '@circlet/shared/causality/dot.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import type { KeyState, Sibling, WriteId } from '@circlet/shared/causality/key-state.ts';
import { digestOf, encodeState } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { NO_DIGEST, NO_STATE } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import { Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import type { Quorum } from '../src/core/client.ts';
import type {
  OperationEnv,
  Operation,
  OutgoingRequest,
  NodeReply,
  RequestFailure,
  StateReply,
} from '../src/core/rpc/operation.ts';
import { BusView } from '../src/core/cluster/bus-view.ts';
import { NodeView } from '../src/core/cluster/node-view.ts';
import { nodeReport } from './node-report.ts';

/** Five nodes and one vnode: a, b and c own every key, and d and e are the fallbacks. */
export const OWNERS = ['a', 'b', 'c'];
export const FALLBACKS = ['d', 'e'];
/** Two more nodes, to which slots move in some tests. */
export const TRANSITION_REPLICAS = ['f', 'g'];
export const KEY = new TextEncoder().encode('\x01bk');
export const DIGEST_KEY = sipKey(new Uint8Array(16).fill(3));

export const TOPOLOGY: Topology = {
  cluster: 'test',
  generation: 'incarnation-0001',
  epoch: 1,
  replicas: 3,
  members: [...OWNERS, ...FALLBACKS].map((name) => ({
    name,
    disk: name.repeat(32),
    zone: 'z',
    weight: 1,
    state: 'active' as const,
  })),
  owners: [[0, 1, 2]],
  move: undefined,
  reaping: undefined,
  reaped: undefined,
  lost: [],
};

export const QUORUM: Quorum = {
  r: 2,
  withoutOwners: 'degrade',
  w: 2,
  pr: 0,
  pw: 0,
  sloppy: true,
  timeoutMs: 4_000,
};

interface RecordedRequest {
  readonly id: number;
  readonly node: string;
  readonly request: OutgoingRequest;
  readonly deadlineMs: number;
}

/**
 * An environment in which the test plays all storage nodes: it sees each request and decides what is replied,
 * and when.
 */
export class ScriptedEnv implements OperationEnv {
  nowMs = 0;
  ring = new Ring(TOPOLOGY, DIGEST_KEY);
  /** By slot, while the vnode is moving. */
  transitionReplicas: PreferenceList['transitionReplicas'] = [];
  readonly digestKey = DIGEST_KEY;
  readonly siblingsMax = 1_000;
  readonly bus = new BusView(Number.POSITIVE_INFINITY);
  /** Every request sent so far. */
  readonly sent: RecordedRequest[] = [];
  readonly counted: string[] = [];
  isAnyAnswering = true;
  hedges = 10;
  finishedAtMs: number | undefined;
  private readonly views = new Map<string, NodeView>();
  private readonly muted = new Set<string>();
  private wakeMs = Number.POSITIVE_INFINITY;

  constructor(up: readonly string[] = [...OWNERS, ...FALLBACKS, ...TRANSITION_REPLICAS]) {
    for (const name of [...OWNERS, ...FALLBACKS, ...TRANSITION_REPLICAS]) {
      const view = new NodeView(name, this.bus);
      this.views.set(name, view);
      view.recordMessage(`boot-${name}`.padEnd(11, '0'), 0);
      view.recordHeartbeatAck(nodeReport(), 0);
      if (up.includes(name)) continue;
      view.markMissing();
      view.absence.onStopped();
    }
  }

  preferences(): PreferenceList {
    return { owners: OWNERS, lead: 'a', transitionReplicas: this.transitionReplicas, fallbacks: FALLBACKS };
  }

  node(name: string): NodeView {
    const view = must(this.views.get(name), name);
    // Simulate regular heartbeat acks from every node.
    if (!this.muted.has(name)) view.heardMs = Math.max(view.heardMs, this.nowMs - 2_000);
    this.bus.recordAnswer(this.isAnyAnswering ? this.nowMs : Number.NEGATIVE_INFINITY);
    return view;
  }

  get members(): readonly NodeView[] {
    return [...this.views.keys()].map((name) => this.node(name));
  }

  sendRequest(_: Operation, node: string, request: OutgoingRequest, deadlineMs: number): number {
    const id = this.sent.length + 1;
    const view = this.node(node);
    view.absence.onRequest(this.nowMs);
    this.sent.push({ id, node, request, deadlineMs });
    return id;
  }

  /** A test delivers replies itself, and so can leave out the abandoned ones. */
  abandonRequests(): void {}

  wake(_: Operation, atMs: number): void {
    this.wakeMs = atMs;
  }

  finish(): void {
    this.finishedAtMs ??= this.nowMs;
  }

  mayHedge(): boolean {
    return this.hedges-- > 0;
  }

  count(event: string): void {
    this.counted.push(event);
  }

  // ---- scripting ----

  /** Stops a node's heartbeats. */
  mute(name: string): void {
    this.muted.add(name);
  }

  /** Brings up a node that was down. */
  bringUp(name: string): void {
    this.muted.delete(name);
    this.node(name).absence.onAnswer();
    this.node(name).recordHeartbeatAck(nodeReport(), this.nowMs);
  }

  /** Advances the clock, and fires the operation's timers on the way. */
  advance(operation: Operation, ms: number): void {
    const untilMs = this.nowMs + ms;
    while (this.wakeMs <= untilMs && this.finishedAtMs === undefined) {
      this.nowMs = Math.max(this.nowMs, this.wakeMs);
      this.wakeMs = Number.POSITIVE_INFINITY;
      operation.onTimer(this);
    }
    this.nowMs = untilMs;
  }

  /** Returns `node kind` for every request from index `from` on. */
  requests(from = 0): readonly string[] {
    return this.sent
      .slice(from)
      .map(({ node, request }) => `${node} ${request.kind === 'read' ? request.want : request.kind}`);
  }

  /** Returns the last request of this kind to a node. */
  lastRequest(node: string, kind: OutgoingRequest['kind']): RecordedRequest {
    return must(
      this.sent.findLast((each) => each.node === node && each.request.kind === kind),
      `${node} was sent a ${kind} request`,
    );
  }

  replyToLead(operation: Operation, node: string, fields: Partial<StateReply<'leadReply'>> = {}): void {
    const { id } = this.lastRequest(node, 'lead');
    const defaults = {
      outcome: 'minted' as const,
      context: undefined,
      dots: [dotOf(node)],
      writtenAtMs: 7,
      ttlSeconds: undefined,
      contextEpoch: 1,
      part: 0,
      parts: 1,
      state: NO_STATE,
    };
    this.reply(operation, node, { kind: 'leadReply', id, ...defaults, ...fields });
  }

  replyToMerges(operation: Operation, node: string): void {
    for (const { id, node: lastRequest, request } of this.sent) {
      if (lastRequest === node && request.kind === 'merge')
        this.reply(operation, node, { kind: 'mergeReply', id });
    }
  }

  /** Replies to a node's last read request with the given state. */
  replyToRead(
    operation: Operation,
    node: string,
    state: KeyState | undefined,
    fields: Partial<StateReply<'readReply'>> = {},
  ): void {
    const { id, request } = this.lastRequest(node, 'read');
    const wantsState = request.kind === 'read' && request.want === 'state';
    const holds =
      state === undefined
        ? { content: 'absent' as const, digest: NO_DIGEST, state: NO_STATE }
        : {
            content: wantsState ? ('state' as const) : ('digest' as const),
            digest: latin1(digestOf(DIGEST_KEY, state)),
            state: wantsState ? encodeState(state) : NO_STATE,
          };
    const isOwner = OWNERS.includes(node);
    const role = isOwner
      ? ('owner' as const)
      : state === undefined
        ? ('stranger' as const)
        : ('holder' as const);
    const defaults = {
      id,
      role,
      ...holds,
      singleAttempt: '',
      part: 0,
      parts: 1,
      contextEpoch: 1,
      hintHolders: [],
    };
    this.reply(operation, node, { kind: 'readReply', ...defaults, ...fields });
  }

  refuse(operation: Operation, node: string, kind: OutgoingRequest['kind'], failure: RequestFailure): void {
    operation.onFailure(this, node, this.lastRequest(node, kind).id, failure);
  }

  private reply(operation: Operation, node: string, reply: NodeReply): void {
    this.node(node).absence.onAnswer();
    operation.onReply(this, node, reply.id, reply);
  }
}

export function dotOf(node: string, counter = 1): Dot {
  return { actor: `${node}.AAAAAAAAAAA.1`, counter };
}

/** Returns a write id that its first letter identifies. */
export const idOf = (letter: string): WriteId => letter.padEnd(16, '.');

export function sibling(letter: string, node: string, counter = 1, bytes = 3): Sibling {
  const body = new Uint8Array(bytes).fill(letter.charCodeAt(0));
  const dots = [dotOf(node, counter)];
  return { writeId: idOf(letter), dots, deleted: false, writtenAtMs: 7, check: crc32(body), body };
}

export function stateWith(...siblings: readonly Sibling[]): KeyState {
  const sorted = siblings.toSorted((a, b) => (a.writeId < b.writeId ? -1 : 1));
  return { siblings: sorted, history: historyOf(siblings.flatMap(({ dots }) => dots)), supersededIds: [] };
}

export const lettersIn = (state: KeyState) => state.siblings.map(({ writeId }) => writeId.charAt(0));

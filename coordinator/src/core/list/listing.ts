import { compareBytes } from '@circlet/shared/codec/bytes.ts';
import { behind, type ListedName } from '@circlet/shared/protocol/listing.ts';
import type { OperationEnv, Operation, Reply, RequestFailure } from '../rpc/operation.ts';
import type { Membership } from '../cluster/cluster-state.ts';
import type { Operations } from '../rpc/operations.ts';
import type { Step } from '../step.ts';

/** A stretch of keys in the order of their bytes, as full keys. */
export interface ListRequest {
  readonly id: number;
  /** The first that may be in it, and what lies behind the last. */
  readonly from: Uint8Array;
  readonly end: Uint8Array;
  readonly limit: number;
  /** Owners that have to be asked about each key: 1..N. */
  readonly r: number;
  /** When it was asked, milliseconds since 1970. */
  readonly atMs: number;
  readonly timeoutMs: number;
}

export interface ListAnswer {
  readonly kind: 'listed';
  readonly names: readonly Name[];
  /** Where to go on; undefined when there is no more. */
  readonly next: Uint8Array | undefined;
  /** Vnodes of which too few owners answered: keys of theirs may be missing. */
  readonly missing: readonly number[];
}

export interface Name {
  readonly key: Uint8Array;
  /** Whether it is there takes a read: its owners differ, or have several siblings. */
  readonly isUnsure: boolean;
}

/** One owner that is asked about some vnodes. */
interface Source {
  readonly node: string;
  readonly vnodes: ReadonlySet<number>;
  /** What it has told last, in order, and how much of that was looked at. */
  names: readonly ListedName[];
  at: number;
  /** Everything below it is told. */
  reached: Uint8Array;
  question: { readonly id: number; readonly askedMs: number } | undefined;
  /** Before that it is left to others. */
  restsUntilMs: number;
}

/** An owner is asked for the next hundred keys so often: 25,000 a second and more, and half of its time is for others. */
const PACE_MS = 3;

/**
 * Lists keys: asks R owners about each vnode, as few nodes as there have to be, and merges what they tell in order.
 *
 *     a   apple --- cherry ---------- reached
 *     b         banana --- reached               nobody knows yet what b has here: it is asked on
 *                          |
 *     page  apple banana cherry?  no: not before b has come past it
 *
 * One that does not answer is stood in for by another owner, from where the page is; where there is none, its vnodes are missing.
 */
export class ListOperation implements Operation {
  readonly id: number;
  private readonly request: ListRequest;
  private readonly deadlineMs: number;
  private readonly done: (answer: ListAnswer) => void;
  private sources: Source[] = [];
  /** By vnode, whom it was asked of: nobody twice. */
  private asked = new Map<number, Set<string>>();
  private readonly names: Name[] = [];
  /** Everything before it is in the page, or is not there. */
  private position: Uint8Array;
  private readonly missing = new Set<number>();
  private isOver = false;

  constructor(id: number, request: ListRequest, deadlineMs: number, done: (answer: ListAnswer) => void) {
    this.id = id;
    this.request = request;
    this.deadlineMs = deadlineMs;
    this.done = done;
    this.position = request.from;
  }

  begin(env: OperationEnv): void {
    this.sources = [];
    this.asked = new Map();
    const all = Array.from({ length: env.ring.vnodes }, (_, vnode) => vnode);
    for (let i = 0; i < this.request.r; i++) this.cover(env, all);
    env.wake(this, Math.min(this.deadlineMs, env.nowMs + this.silentMs));
    this.advance(env);
  }

  restart(env: OperationEnv): void {
    this.begin(env);
  }

  onReply(env: OperationEnv, node: string, requestId: number, reply: Reply): void {
    const source = this.sources.find(({ question }) => question?.id === requestId);
    if (reply.kind !== 'listReply' || source?.node !== node) return;
    source.question = undefined;
    source.names = reply.names.filter(({ key }) => compareBytes(key, source.reached) >= 0);
    source.at = 0;
    // One that tells nothing and gets no further would be asked for ever.
    if (compareBytes(reply.reached, source.reached) <= 0) this.replace(env, source);
    else source.reached = reply.reached;
    this.advance(env);
  }

  onFailure(env: OperationEnv, _node: string, requestId: number, _why: RequestFailure): void {
    const source = this.sources.find(({ question }) => question?.id === requestId);
    if (source === undefined) return;
    this.replace(env, source);
    this.advance(env);
  }

  /** A listing that was done changes nothing. */
  markPossiblyDone(): void {}

  onNodeGone(env: OperationEnv, node: string): void {
    for (const source of this.sources.filter((each) => each.node === node)) this.replace(env, source);
    this.advance(env);
  }

  onTimer(env: OperationEnv): void {
    if (this.isOver) return;
    if (env.nowMs >= this.deadlineMs) {
      // Up to here nothing is missing: the next page goes on from here.
      this.end(env, this.position);
      return;
    }
    const silent = this.sources.filter(
      ({ question }) => question !== undefined && env.nowMs >= question.askedMs + this.silentMs,
    );
    for (const source of silent) this.replace(env, source);
    env.wake(this, Math.min(this.deadlineMs, env.nowMs + this.silentMs));
    this.advance(env);
  }

  private get silentMs(): number {
    return this.request.timeoutMs / 4;
  }

  /** One more owner for each of these vnodes, on as few nodes as there have to be: each looks through all names that it has. */
  private cover(env: OperationEnv, vnodes: Iterable<number>): void {
    const byNode = new Map<string, Set<number>>();
    const left = new Set(vnodes);
    for (const vnode of left) {
      for (const owner of env.preferences(vnode).owners) {
        if (this.asked.get(vnode)?.has(owner) === true || !env.node(owner).isUsable(env.nowMs)) continue;
        const its = byNode.get(owner);
        if (its === undefined) byNode.set(owner, new Set([vnode]));
        else its.add(vnode);
      }
    }
    while (byNode.size > 0) {
      const [node, its] = this.largest(byNode);
      byNode.delete(node);
      const of = new Set([...its].filter((vnode) => left.has(vnode)));
      if (of.size === 0) continue;
      for (const vnode of of) {
        left.delete(vnode);
        const asked = this.asked.get(vnode);
        if (asked === undefined) this.asked.set(vnode, new Set([node]));
        else asked.add(node);
      }
      for (const others of byNode.values()) for (const vnode of of) others.delete(vnode);
      this.sources.push({
        node,
        vnodes: of,
        names: [],
        at: 0,
        reached: this.position,
        question: undefined,
        restsUntilMs: 0,
      });
    }
    for (const vnode of left) if (this.isShort(vnode)) this.missing.add(vnode);
  }

  /** Who owns most of them; not the same one for each page. */
  private largest(byNode: ReadonlyMap<string, ReadonlySet<number>>): readonly [string, ReadonlySet<number>] {
    const nodes = [...byNode];
    const first = this.id % nodes.length;
    const inTurn = [...nodes.slice(first), ...nodes.slice(0, first)];
    return inTurn.reduce((most, each) => (each[1].size > most[1].size ? each : most));
  }

  private isShort(vnode: number): boolean {
    return this.sources.filter(({ vnodes }) => vnodes.has(vnode)).length < this.request.r;
  }

  /** It is not heard any more: other owners go on from where the page is. */
  private replace(env: OperationEnv, source: Source): void {
    this.sources.splice(this.sources.indexOf(source), 1);
    this.cover(env, source.vnodes);
  }

  /** Takes into the page what everybody has come past, and asks those on who hold it up. */
  private advance(env: OperationEnv): void {
    const { end, limit } = this.request;
    while (!this.isOver) {
      let first: Uint8Array | undefined;
      let isAll = true;
      for (const source of this.sources) {
        const key = source.names[source.at]?.key;
        if (key !== undefined && (first === undefined || compareBytes(key, first) < 0)) first = key;
        if (key !== undefined || compareBytes(source.reached, end) >= 0) continue;
        isAll = false;
        if (source.question !== undefined || this.names.length >= limit) continue;
        if (env.nowMs >= source.restsUntilMs) this.ask(env, source);
        else env.wake(this, source.restsUntilMs);
      }
      if (this.names.length >= limit || (first === undefined && isAll)) {
        this.end(env, first === undefined && isAll ? undefined : this.position);
        return;
      }
      if (first === undefined || this.isBefore(first)) {
        this.pass();
        return;
      }
      this.take(first);
    }
  }

  /** Whether somebody has not come as far as this key yet. */
  private isBefore(key: Uint8Array): boolean {
    return this.sources.some(
      ({ names, at, reached }) => at >= names.length && compareBytes(reached, key) <= 0,
    );
  }

  /** All before whoever is furthest behind is told, and be it deleted keys: the next page is not to begin with them again. */
  private pass(): void {
    const [last] = this.sources
      .map(({ names, at, reached }) => names[at]?.key ?? reached)
      .toSorted(compareBytes);
    if (last !== undefined && compareBytes(last, this.position) > 0) this.position = last;
  }

  private take(key: Uint8Array): void {
    const told: ListedName[] = [];
    for (const source of this.sources) {
      const head = source.names[source.at];
      if (head === undefined || compareBytes(head.key, key) !== 0) continue;
      told.push(head);
      source.at++;
    }
    this.position = behind(key);
    const name = this.judge(key, told);
    if (name !== undefined) this.names.push(name);
  }

  /** What its owners say of a key comes to; undefined when it is not there. */
  private judge(key: Uint8Array, told: readonly ListedName[]): Name | undefined {
    const [first] = told;
    if (first === undefined) return undefined;
    if (first.lives === 'unsure' || !this.doAllSay(told, first.digest)) return { key, isUnsure: true };
    const hasExpired = first.untilMs > 0 && first.untilMs <= this.request.atMs;
    return first.lives === 'no' || hasExpired ? undefined : { key, isUnsure: false };
  }

  /** Whether as many owners as had to be asked have this very state: fewer may not have heard that the key was deleted. */
  private doAllSay(told: readonly ListedName[], digest: string): boolean {
    return told.length >= this.request.r && told.every((name) => name.digest === digest);
  }

  private ask(env: OperationEnv, source: Source): void {
    const { end, r } = this.request;
    const vnodes = new Uint8Array(Math.ceil(env.ring.vnodes / 8));
    for (const vnode of source.vnodes) vnodes[vnode >> 3] = (vnodes[vnode >> 3] ?? 0) | (1 << (vnode & 7));
    const question = { kind: 'list' as const, from: source.reached, end, vnodes, withDead: r > 1 };
    source.question = {
      id: env.sendRequest(this, source.node, question, this.deadlineMs),
      askedMs: env.nowMs,
    };
    source.restsUntilMs = env.nowMs + PACE_MS;
    env.wake(this, Math.min(this.deadlineMs, env.nowMs + this.silentMs));
  }

  private end(env: OperationEnv, next: Uint8Array | undefined): void {
    if (this.isOver) return;
    this.isOver = true;
    env.finish(this);
    this.done({
      kind: 'listed',
      names: this.names,
      next,
      missing: [...this.missing].toSorted((a, b) => a - b),
    });
  }
}

/** Listings under way; each asks all nodes, and one client can want many. */
const LISTINGS_MAX = 16;

export class Listings {
  private readonly step: Step;
  private readonly membership: Pick<Membership, 'ring' | 'isConnected'>;
  private readonly operations: Pick<Operations, 'begin'>;
  private underWay = 0;

  constructor(
    step: Step,
    membership: Pick<Membership, 'ring' | 'isConnected'>,
    operations: Pick<Operations, 'begin'>,
  ) {
    this.step = step;
    this.membership = membership;
    this.operations = operations;
  }

  begin(request: ListRequest): void {
    const { step, membership } = this;
    const isKnown = membership.ring !== undefined && membership.isConnected;
    if (!isKnown || this.underWay >= LISTINGS_MAX) {
      step.respond(request.id, { kind: 'untold', why: isKnown ? 'overloaded' : 'not_ready' });
      return;
    }
    this.underWay++;
    const deadlineMs = step.nowMs + request.timeoutMs;
    const done = (answer: ListAnswer) => {
      this.underWay--;
      step.respond(request.id, answer);
    };
    this.operations.begin(new ListOperation(step.nextId(), request, deadlineMs, done));
  }
}

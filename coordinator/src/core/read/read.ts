import { assert } from '@circlet/shared/assert.ts';
import { type Context, contextOf, isAtLeast } from '@circlet/shared/causality/context.ts';
import { hasExpired } from '@circlet/shared/causality/expiry.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { type Failure, overloaded, type Quorum, type ReadResult } from '../client.ts';
import { OWNER_POLL_MS, RECALL_MS } from '../cluster/absences.ts';
import {
  isPassing,
  type OperationEnv,
  type Operation,
  type Reply,
  type RequestFailure,
} from '../rpc/operation.ts';
import { ReconnectWait } from '../rpc/reconnect-wait.ts';
import { issuedIn } from '../request/issued-context.ts';
import {
  ownersAwaited,
  patienceOf,
  quorumFor,
  readVerdict,
  type Shortfall,
  type Tally,
} from '../request/quorum.ts';
import { readRepair, planRepair } from './read-repair.ts';
import { type Contact, Replies, settle } from './replies.ts';
import { NO_SPARES, planRead } from './read-plan.ts';

export type ReadOperationResult =
  | {
      readonly kind: 'read';
      readonly read: ReadResult;
      /** The read fell back from the default R to fewer replies. */
      readonly isDegraded: boolean;
    }
  | { readonly kind: 'failed'; readonly failure: Failure };

export interface ReadOptions {
  readonly id: number;
  readonly key: FullKey;
  readonly quorum: Quorum;
  /** The wall-clock time against which expiry is judged. */
  readonly atMs: number;
  readonly atLeast: Context | undefined;
  readonly deadlineMs: number;
  /**
   * Marks the coordinator's internal reads. Their timeout is short, so exceeding it must not mark a node as
   * unreachable for clients.
   */
  readonly isInternal?: boolean | undefined;
  /** Queries all owners from the start, whatever R is. */
  readonly queriesAll?: boolean | undefined;
  /** An owner whose reply the result should include. All owners are queried, and it is awaited until the hedge. */
  readonly reportedBy?: string | undefined;
  readonly tracedFor?: number | undefined;
  readonly allowance?: number | undefined;
  readonly done: (env: OperationEnv, result: ReadOperationResult) => void;
  /**
   * Called when a replica's row exceeds the allowance, with the row's size. The operation then ends, whether
   * or not `done` was called.
   */
  readonly onOversize?: (bytes: number) => void;
}

/** How long read repair waits for the remaining replies after the client is answered. */
const REPAIR_WAIT_MS = 1_000;
/** How long a hint holder may delay "not found". */
const HOLDER_WAIT_MS = 100;

const NO_NODES: readonly string[] = [];

/**
 * Runs one quorum read (Dynamo, section 4.5). It requests the state from one owner and digests from R - 1
 * others, answers as soon as R authoritative replies agree or have been merged, and then repairs the owners
 * that are behind. The remaining owners, the spares, are queried as soon as anything is amiss: a reply is
 * late, refused, suspect or different from another, or there is no value.
 *
 *    reading --R authoritative replies--> answered --the others replied, or 1 s passed--> repair --> over
 *       |  \--R cannot be met--> escalated: query every node that may hold the key --> answered | failed
 *       \--no reply for a quarter of the timeout--> query a fallback; a late reply still counts
 *
 * A timeout is not a refusal. A read counts fallbacks, or degrades, only once a majority of the owners has replied or
 * the others are down (rule 44). A read that would fail waits until the deadline if a late reply could still make it
 * succeed, and otherwise fails at once.
 */
export class ReadOperation implements Operation {
  readonly id: number;
  readonly tracedFor: number | undefined;
  readonly allowance: number | undefined;
  /** The size of the largest state that a replica has sent. */
  stateBytes = 0;
  /** Its quorum is that of the current N. */
  private options: ReadOptions;
  private readonly requested: Quorum;
  private readonly replies = new Replies();
  private readonly reconnect = new ReconnectWait();
  private vnode = 0;
  private fallbacks: readonly string[] = [];
  /** Normally not read, but a transition replica may hold a hint from its time as a fallback. */
  private transitionReplicas: readonly (string | undefined)[] = [];
  /** The nodes that hold hints for an owner, according to the replies of this epoch. */
  private hintHolders = NO_NODES;
  /** The usable owners that have not been queried. There are none once the read has escalated. */
  private spares = NO_SPARES;
  /** How long the read waits for a reply before it queries the spares. */
  private hedgeMs = 0;
  /** An owner that was queried for its digest was also queried for its state, as a hedge. That happens at most once. */
  private hedged = false;
  /** A replica refused the read because it is overloaded. */
  private isShed = false;
  /** When the read escalated to every node that may hold the key. */
  private escalatedMs: number | undefined;
  /** It only moves forward. The client gets its one result when it leaves `reading`. */
  private phase: 'reading' | 'answered' | 'over' = 'reading';

  constructor(options: ReadOptions) {
    this.id = options.id;
    this.tracedFor = options.tracedFor;
    this.allowance = options.allowance;
    this.options = options;
    this.requested = options.quorum;
  }

  /** Whether some usable owner has not been queried. */
  get hasSpares(): boolean {
    return this.spares.length > 0;
  }

  begin(env: OperationEnv): void {
    const quorum = quorumFor(this.requested, env.ring.topology.replicas);
    if (quorum !== this.options.quorum) this.options = { ...this.options, quorum };
    const { key, queriesAll, reportedBy, deadlineMs } = this.options;
    this.vnode = vnodeOf(positionOf(key), env.ring.vnodes);
    const preferences = env.preferences(this.vnode);
    const { owners, transitionReplicas, fallbacks } = preferences;
    this.reconnect.reset(env);
    this.replies.owners = owners;
    this.fallbacks = fallbacks;
    this.transitionReplicas = transitionReplicas;
    const need =
      queriesAll === true || reportedBy !== undefined ? owners.length : Math.max(quorum.r, quorum.pr);
    const { queried, source, spares, hedgeMs } = planRead(env, preferences, need);
    this.spares = spares;
    for (const view of queried) this.query(env, view.name, view === source ? 'state' : 'digest');
    const unusable = owners.length - queried.length - spares.length;
    for (let i = 0; i < unusable; i++) this.useFallback(env);
    // However short the timeout, the spares must have time to reply.
    this.hedgeMs = this.hasSpares ? Math.min(hedgeMs, (deadlineMs - env.nowMs) / 4) : hedgeMs;
    env.wake(this, Math.min(deadlineMs, env.nowMs + this.hedgeMs));
    this.evaluate(env);
  }

  restart(env: OperationEnv): void {
    if (this.phase !== 'reading') {
      this.end(env);
      return;
    }
    this.replies.contacts = [];
    this.hintHolders = NO_NODES;
    this.escalatedMs = undefined;
    this.begin(env);
  }

  onReply(env: OperationEnv, node: string, _requestId: number, reply: Reply): void {
    const contact = this.replies.contactOf(node);
    if (reply.kind === 'oversize') this.onOversize(env, reply.bytes);
    if (contact === undefined || reply.kind !== 'readReply') return;
    const bytes = reply.stateParts?.reduce((sum, part) => sum + part.length, 0) ?? reply.state.length;
    this.stateBytes = Math.max(this.stateBytes, bytes);
    if (contact.isOverdue && this.isNearest(env, node))
      env.node(node).readShare.recordLateNearReply(env.nowMs - contact.sentMs, env.nowMs);
    settle(contact);
    this.replies.recordReply(contact, reply);
    if (reply.hintHolders.length > 0) this.hintHolders = [...this.hintHolders, ...reply.hintHolders];
    if (reply.content === 'suspect') env.node(node).readShare.recordLag(env.nowMs);
    if (!this.replies.isUnanimous) this.querySpares(env, 'digest');
    this.evaluate(env);
  }

  /** Whether the node is in the coordinator's zone, and some owner is not. */
  private isNearest(env: OperationEnv, node: string): boolean {
    return !env.node(node).isFar && this.replies.owners.some((name) => env.node(name).isFar);
  }

  private onOversize(env: OperationEnv, bytes: number): void {
    if (this.phase === 'over') return;
    this.phase = 'answered';
    this.options.onOversize?.(bytes);
    this.end(env);
  }

  onFailure(env: OperationEnv, node: string, _requestId: number, failure: RequestFailure): void {
    const contact = this.replies.contactOf(node);
    if (contact === undefined) return;
    settle(contact);
    contact.failed = true;
    contact.hasRefused = !isPassing(failure);
    if (failure === 'busy') this.isShed = true;
    if (failure === 'unreachable') env.count('read_unreachable');
    env.node(node).readShare.recordLag(env.nowMs);
    if (this.phase === 'reading') this.replace(env);
    this.evaluate(env);
  }

  /** Reads have no side effects, so there is nothing to record. */
  markPossiblyDone(): void {}

  repairTargets(env: OperationEnv): readonly string[] {
    return planRepair(env, this.options, this.replies)?.to.map(({ node }) => node) ?? [];
  }

  onTimer(env: OperationEnv): void {
    if (this.phase === 'over') return;
    const { deadlineMs } = this.options;
    if (this.phase !== 'reading') {
      this.repair(env);
      return;
    }
    if (env.nowMs >= deadlineMs) {
      this.decideAtDeadline(env);
      return;
    }
    if (this.reconnect.end(env)) {
      env.abandonRequests(this);
      this.restart(env);
      return;
    }
    // The spares that are queried now may be slow too, so they get a hedge of their own.
    const hedgeAgainMs = this.hasSpares ? env.nowMs + this.hedgeMs : deadlineMs;
    this.hedge(env);
    for (const contact of this.replies.contacts)
      if (env.nowMs >= contact.sentMs + this.nodeTimeoutMs) this.giveUpOn(env, contact);
    env.wake(this, Math.min(deadlineMs, hedgeAgainMs, this.nextWakeMs(env.nowMs)));
    this.evaluate(env);
  }

  onNodeGone(env: OperationEnv, node: string): void {
    const contact = this.replies.contactOf(node);
    if (this.phase === 'over' || contact === undefined) return;
    this.giveUpOn(env, contact);
    // The node crashed with the request, so stop expecting a late reply. One that arrives anyway still
    // counts.
    contact.late = 0;
    this.evaluate(env);
  }

  // ---- sending requests ----

  private query(env: OperationEnv, name: string, want: 'digest' | 'state'): void {
    this.replies.recordRequest(name, want, env.nowMs);
    env.sendRequest(this, name, { kind: 'read', key: this.options.key, want }, this.options.deadlineMs);
  }

  /** Queries the spare owners: the first for `want`, and the others for their digests. */
  private querySpares(env: OperationEnv, want: 'digest' | 'state'): void {
    const { spares } = this;
    if (spares.length === 0 || env.nowMs >= this.options.deadlineMs) return;
    this.spares = NO_SPARES;
    env.count('read_widened');
    for (const view of spares) this.query(env, view.name, view === spares[0] ? want : 'digest');
  }

  /** Makes up for a node that refused its request or let it time out. */
  private replace(env: OperationEnv): void {
    this.querySpares(env, this.replies.hasState || this.replies.isStateInFlight ? 'digest' : 'state');
    // A read that has escalated has queried every node that may hold the key.
    if (this.escalatedMs === undefined) this.useFallback(env);
  }

  /** Queries one more fallback in place of an unavailable owner: it may hold writes that the owner missed. */
  private useFallback(env: OperationEnv): void {
    if (!this.options.quorum.sloppy) return;
    const next = this.fallbacks.find(
      (name) => this.replies.contactOf(name) === undefined && env.node(name).isUsable(env.nowMs),
    );
    if (next !== undefined) this.query(env, next, 'state');
  }

  /**
   * Routes around slow owners: queries the spares, and requests the state from a second owner if none has
   * arrived. Only that second state needs the hedge budget, since digests add at most N - R small replies.
   */
  private hedge(env: OperationEnv): void {
    for (const contact of this.replies.contacts) {
      if (contact.isOverdue || contact.reply !== undefined) continue;
      contact.isOverdue = true;
      env.node(contact.node).readShare.recordLag(env.nowMs);
    }
    const lacksState = !this.hedged && !this.replies.hasState;
    if (this.hasSpares) {
      this.querySpares(env, lacksState && this.spendHedge(env) ? 'state' : 'digest');
      return;
    }
    const other = this.replies.contacts.find(
      ({ isOwner, wants, failed, reply }) =>
        isOwner && wants === 'digest' && !failed && (reply === undefined || reply.content === 'digest'),
    );
    if (!lacksState || other === undefined || !this.spendHedge(env)) return;
    this.hedged = true;
    this.query(env, other.node, 'state');
  }

  private spendHedge(env: OperationEnv): boolean {
    if (!env.mayHedge()) return false;
    env.count('read_hedged');
    return true;
  }

  private get nodeTimeoutMs(): number {
    return this.options.quorum.timeoutMs / 4;
  }

  /** Returns the next time at which a request or a wait expires. */
  private nextWakeMs(nowMs: number): number {
    let nextWakeMs = nowMs + this.nodeTimeoutMs;
    const sooner = (ms: number) => {
      if (ms > nowMs && ms < nextWakeMs) nextWakeMs = ms;
    };
    for (const { open, sentMs } of this.replies.contacts) if (open > 0) sooner(sentMs + this.nodeTimeoutMs);
    if (this.escalatedMs !== undefined) sooner(this.escalatedMs + HOLDER_WAIT_MS);
    return nextWakeMs;
  }

  /** Stops waiting for a node and queries a fallback instead. A late reply from the node still counts. */
  private giveUpOn(env: OperationEnv, contact: Contact): void {
    if (contact.open === 0) return;
    contact.failed = true;
    contact.late += contact.open;
    contact.open = 0;
    if (this.options.isInternal !== true) env.node(contact.node).recordTimeout(contact.sentMs, env.nowMs);
    env.count('read_unanswered');
    this.replace(env);
    this.retry(env, contact);
  }

  /**
   * Resends a request if the node has sent anything since: then it is alive, and either a frame was lost or
   * it is slow. Each node is retried at most once, within the hedge budget.
   */
  private retry(env: OperationEnv, contact: Contact): void {
    const { node, sentMs, wants } = contact;
    const view = env.node(node);
    if (contact.wasRetried || view.heardMs <= sentMs || !view.isUsable(env.nowMs) || !env.mayHedge()) return;
    contact.wasRetried = true;
    // The first of the two replies settles the contact, and the read does not wait for the second.
    contact.late = 0;
    this.query(env, node, wants);
  }

  /**
   * Queries all N owners and every hint holder before the read fails or reports "not found", including nodes
   * that it skipped at first.
   */
  private escalate(env: OperationEnv): void {
    this.escalatedMs = env.nowMs;
    this.spares = NO_SPARES;
    const { sloppy } = this.options.quorum;
    const likely = this.likelyHolders(env);
    const wanted = sloppy ? [...this.replies.owners, ...this.holders(env), ...likely] : this.replies.owners;
    for (const name of wanted) {
      if (this.replies.contactOf(name) === undefined && env.node(name).isWorthTrying(env.nowMs))
        this.query(env, name, 'state');
    }
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + HOLDER_WAIT_MS));
  }

  /**
   * Returns the members that hold hints for the owners, according to the owners' replies or their own
   * heartbeats, unless those hints are all for other vnodes (rule 7). A holder may have become an owner since.
   */
  private holders(env: OperationEnv): readonly string[] {
    const { owners } = this.replies;
    const holdsHints = (name: string | undefined): name is string =>
      name !== undefined &&
      (this.hintHolders.includes(name) ||
        env.node(name).lastReport?.hintsHeld.some(({ target }) => owners.includes(target)) === true);
    const holders = [...owners, ...this.fallbacks, ...this.transitionReplicas].filter(holdsHints);
    if (holders.length === 0) return holders;
    const likely = this.likelyHolders(env);
    return holders.filter(
      (name) => env.node(name).hintedVnodes?.has(this.vnode) !== false || likely.includes(name),
    );
  }

  /**
   * Returns the fallbacks that get new hints, now or once they are all back. Hint offers and heartbeats reveal a hint
   * only up to a second later.
   */
  private likelyHolders(env: OperationEnv): readonly string[] {
    const { length } = this.replies.owners;
    const writable = this.fallbacks.filter((name) => env.node(name).isWritable(env.nowMs));
    return [...this.fallbacks.slice(0, length), ...writable.slice(0, length)];
  }

  // ---- deciding the result ----

  /** Whether the client would see a value. An expired value counts as deleted. */
  private hasValue(state: KeyState): boolean {
    return state.siblings.some((sibling) => !sibling.deleted && !hasExpired(sibling, this.options.atMs));
  }

  private evaluate(env: OperationEnv): void {
    if (this.phase === 'over') return;
    assert(this.escalatedMs === undefined || !this.hasSpares, 'a read that has escalated has no spares');
    for (const { node } of this.replies.differing()) this.query(env, node, 'state');
    if (this.phase !== 'reading') {
      if (!this.replies.isRepairAwaited) this.repair(env);
      return;
    }
    const tally = this.replies.tally();
    const verdict = readVerdict(this.options.quorum, tally);
    const couldGoOn = verdict.kind === 'met' || (verdict.kind === 'impossible' && this.mayDegrade);
    if (couldGoOn && this.lacksOwners(env, tally) && !this.areSilentOwnersGivenUp(env)) {
      this.awaitOwners(env);
      return;
    }
    if (verdict.kind === 'met' && this.isReporterAwaited) return;
    if (verdict.kind === 'met') this.answerIfAcceptable(env);
    else if (verdict.kind === 'impossible')
      this.degradeOrFail(env, quorumFailure('quorum_unavailable', verdict));
  }

  private lacksOwners(env: OperationEnv, { owners }: Tally): boolean {
    const { r, withoutOwners } = this.options.quorum;
    return owners < (withoutOwners === 'proceed' ? r : ownersAwaited(r, env.ring.topology.replicas));
  }

  private areSilentOwnersGivenUp(env: OperationEnv): boolean {
    const patienceMs = patienceOf(this.requested);
    // The owners may have come back during a stall that began after the other replies.
    const isStalled = this.replies.hasAny && !env.isAnyAnswering;
    return this.replies.silentOwners.every(
      (name) => !isStalled && env.node(name).isGivenUp(patienceMs, env.nowMs),
    );
  }

  /** Queries the silent owners that have come back, and looks again soon. */
  private awaitOwners(env: OperationEnv): void {
    this.querySpares(env, 'state');
    for (const name of this.replies.silentOwners) {
      const view = env.node(name);
      const { open = 0, sentMs = Number.NEGATIVE_INFINITY } = this.replies.contactOf(name) ?? {};
      const isBack = view.isUsable(env.nowMs) && view.heardMs > sentMs;
      if (isBack && open === 0 && env.nowMs >= sentMs + RECALL_MS) this.query(env, name, 'state');
    }
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + OWNER_POLL_MS));
  }

  private answerIfAcceptable(env: OperationEnv): void {
    const { atLeast, quorum } = this.options;
    const state = this.replies.merged();
    if (atLeast !== undefined && !isAtLeast(state, atLeast) && !this.isReaped(env, atLeast)) {
      this.escalateThen(env, () => this.failUnlessLateReply(env, { code: 'stale_replicas' }));
      return;
    }
    if (!this.hasValue(state)) {
      // The client does not wait for the spares, but read repair spreads a write that only they have.
      this.querySpares(env, 'digest');
      // "Not found" needs R owners, and no hint holder may have a write for them.
      const { owners } = this.replies.tally();
      if (owners < quorum.r) {
        const failure = quorumFailure('quorum_unavailable', { need: quorum.r, got: owners, from: 'owners' });
        this.escalateThen(env, () => this.endWithoutOwners(env, failure));
        return;
      }
      const holders = quorum.sloppy ? this.holders(env) : NO_NODES;
      if (holders.some((name) => this.needsEscalation(name))) {
        this.escalateThen(env, () => this.answer(env, state));
        return;
      }
      if (this.isHolderOpen(env, holders)) return;
    }
    this.answer(env, state);
  }

  /**
   * Whether the writes that the context names and the state lacks must have been deleted and reaped: the
   * context predates the vnode's last reap round, and every owner has replied authoritatively (rule 9).
   */
  private isReaped(env: OperationEnv, { epoch }: Context): boolean {
    const reapEpoch = env.ring.reapEpochOf(this.vnode);
    return epoch !== undefined && epoch < reapEpoch && this.replies.areAllOwnersAuthoritative;
  }

  /**
   * Handles an R that cannot be met. A default R degrades to all reachable replicas, provided they have a
   * value (rule 7).
   */
  private degradeOrFail(env: OperationEnv, failure: QuorumFailure): void {
    this.escalateThen(env, () => {
      const state = this.replies.merged();
      if (this.requested.withoutOwners === 'degrade' && this.isAcceptableDegraded(state))
        this.answer(env, state, true);
      else this.endWithoutOwners(env, failure);
    });
  }

  private coversContext(state: KeyState): boolean {
    const { atLeast } = this.options;
    return atLeast === undefined || isAtLeast(state, atLeast);
  }

  /** Whether the state may be returned although R was not met. */
  private isAcceptableDegraded(state: KeyState): boolean {
    const arePrimariesMet = this.replies.tally().owners >= this.options.quorum.pr;
    return this.mayDegrade && arePrimariesMet && this.coversContext(state) && this.hasValue(state);
  }

  private get mayDegrade(): boolean {
    // A busy owner is reachable and may have a newer value, so the client gets 429 instead.
    return this.requested.withoutOwners !== 'fail' && !this.isShed;
  }

  private get isReporterAwaited(): boolean {
    const { reportedBy } = this.options;
    const contact = reportedBy === undefined ? undefined : this.replies.contactOf(reportedBy);
    return contact !== undefined && contact.open > 0 && !contact.isOverdue;
  }

  /** Ends a read that has too few owners. If the others are down, the failure says so, and a client can do without them. */
  private endWithoutOwners(env: OperationEnv, failure: QuorumFailure): void {
    const { r, pr, sloppy, withoutOwners } = this.options.quorum;
    const isStrict = !sloppy || pr > 0 || (withoutOwners === 'fail' && r > 1);
    const areDown = this.replies.hasAny && this.areSilentOwnersGivenUp(env);
    if (this.isShed || !areDown) this.failUnlessLateReply(env, failure);
    else if (withoutOwners === 'proceed' && this.replies.tally().owners >= pr)
      this.answer(env, this.replies.merged(), true);
    else this.fail(env, isStrict ? failure : { ...failure, ownersDown: true });
  }

  /** Fails the read, unless a late reply or an owner that reconnects could still make it succeed. */
  private failUnlessLateReply(env: OperationEnv, failure: Failure): void {
    if (this.reconnect.begin(env, this, this.replies.owners, this.options.deadlineMs)) return;
    if (!this.mayGetLateReply()) this.fail(env, failure);
  }

  private mayGetLateReply(): boolean {
    const { quorum } = this.options;
    const tally = this.replies.tally('late');
    if (tally.ownersOpen + tally.othersOpen === 0) return false;
    if (readVerdict(quorum, tally).kind !== 'impossible') return true;
    return this.mayDegrade && tally.owners + tally.ownersOpen >= quorum.pr;
  }

  /** Decides the read at its deadline, from the replies received. */
  private decideAtDeadline(env: OperationEnv): void {
    const state = this.replies.merged();
    const isMet = readVerdict(this.options.quorum, this.replies.tally()).kind === 'met';
    const isFound = isMet && this.coversContext(state) && this.hasValue(state);
    if (this.requested.withoutOwners === 'proceed') this.fail(env, this.deadlineFailure(state));
    else if (isFound || this.isAbsent(state)) this.answer(env, state);
    else if (this.isAcceptableDegraded(state)) this.answer(env, state, true);
    else this.fail(env, this.deadlineFailure(state));
  }

  /** Whether R owners confirm that there is no value, so that the read was waiting only for hint holders. */
  private isAbsent(state: KeyState): boolean {
    const { quorum } = this.options;
    const tally = this.replies.tally();
    return readVerdict(quorum, tally).kind === 'met' && tally.owners >= quorum.r && this.coversContext(state);
  }

  /** Escalates if the read has not yet done so, and calls `resort` once no request is pending. */
  private escalateThen(env: OperationEnv, resort: () => void): void {
    if (this.escalatedMs === undefined) this.escalate(env);
    if (!this.replies.isAnyOpen) resort();
  }

  /**
   * Whether "not found" should still wait for a hint holder. The wait is short, so that a holder that hangs
   * cannot stall the read.
   */
  private isHolderOpen(env: OperationEnv, holders: readonly string[]): boolean {
    if (this.escalatedMs === undefined || env.nowMs - this.escalatedMs >= HOLDER_WAIT_MS) return false;
    const counts = ({ isOwner, node }: Contact) => !isOwner || holders.includes(node);
    return this.replies.contacts.some((contact) => counts(contact) && contact.open > 0);
  }

  /**
   * Whether a holder requires escalation: it has not been queried, or its reply is pending and the wait for
   * holders has not started.
   */
  private needsEscalation(name: string): boolean {
    const contact = this.replies.contactOf(name);
    return this.escalatedMs === undefined && (contact === undefined || contact.open > 0);
  }

  // ---- completion ----

  private answer(env: OperationEnv, state: KeyState, isDegraded = false): void {
    this.markAnswered();
    this.replies.collectSingleAttemptFlags();
    const epoch = this.replies.contextEpoch() ?? env.ring.topology.epoch;
    const { generation } = env.ring.topology;
    const agreed = this.replies.stateOfOwners(this.options.quorum.r);
    const context = issuedIn(contextOf(state, this.replies.singleAttempt), epoch, generation);
    const { atMs, quorum } = this.options;
    const isPartial = agreed === undefined && this.replies.tally().owners < quorum.r;
    const read = { state, context, atMs, laterCopies: this.replies.laterCopies(state), agreed, isPartial };
    this.options.done(env, { kind: 'read', read, isDegraded });
    this.repairSoon(env);
  }

  private fail(env: OperationEnv, failure: Failure): void {
    this.markAnswered();
    const isOverload = this.isShed && failure.code === 'quorum_unavailable';
    this.options.done(env, { kind: 'failed', failure: isOverload ? overloaded(undefined) : failure });
    this.repairSoon(env);
  }

  private markAnswered(): void {
    assert(this.phase === 'reading', 'a read has one result');
    this.phase = 'answered';
  }

  /**
   * Runs or schedules read repair. A failed read repairs too: it may have failed because of the very row that
   * the other replies can repair.
   */
  private repairSoon(env: OperationEnv): void {
    if (this.replies.isRepairAwaited && env.nowMs < this.options.deadlineMs) {
      env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + REPAIR_WAIT_MS));
    } else {
      this.repair(env);
    }
  }

  private repair(env: OperationEnv): void {
    readRepair(env, this, this.options, this.replies);
    this.end(env);
  }

  private end(env: OperationEnv): void {
    if (this.phase === 'over') return;
    this.phase = 'over';
    env.finish(this);
  }

  private deadlineFailure(state: KeyState): Failure {
    const { r, pr, sloppy } = this.options.quorum;
    const { owners, others } = this.replies.tally();
    const got = owners + (sloppy ? others : 0);
    // A read that has waited only for owners to come back has no request that timed out.
    const late = this.replies.tally('late');
    const code = late.ownersOpen + late.othersOpen > 0 ? 'timeout' : 'quorum_unavailable';
    if (got < r) return quorumFailure(code, { need: r, got, from: sloppy ? 'any' : 'owners' });
    if (owners >= pr && !this.coversContext(state)) return { code: 'stale_replicas' };
    // Enough nodes replied, but too few of them are owners to meet `pr` or to report "not found".
    return quorumFailure(code, { need: owners < pr ? pr : r, got: owners, from: 'owners' });
  }
}

type QuorumFailure = Extract<Failure, { readonly need: number }>;

/** Builds a quorum failure. It has no outcome, because a read changes nothing. */
function quorumFailure(code: QuorumFailure['code'], { need, got, from }: Shortfall): QuorumFailure {
  return { code, need, got, from, outcome: undefined };
}

import { assert } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Quorum } from '../client.ts';
import type { Operation, OperationEnv } from '../rpc/operation.ts';
import { isDueForRecall } from '../rpc/owner-wait.ts';
import type { ReadOptions } from './contract.ts';
import { NO_SPARES, planRead } from './read-plan.ts';
import type { Contact, Replies } from './replies.ts';

/** How long a hint holder may delay "not found". */
const HOLDER_WAIT_MS = 100;

const NO_NODES: readonly string[] = [];

/**
 * Decides which nodes a read asks, and when. The circle widens only as far as it must:
 *
 *    R owners                    at once
 *    the other owners (spares)   a reply is late, refused, suspect, damaged or different from another, or there is no value
 *    a fallback                  for each node that is unusable, refuses, or is silent for a quarter of the timeout
 *    all that may hold the key   before the read fails or reports "not found" (it escalates)
 */
export class Queries {
  private readonly operation: Operation;
  private readonly options: ReadOptions;
  private readonly replies: Replies;
  private vnode = 0;
  /** The usable owners that have not been queried. There are none once the read has escalated. */
  private spares = NO_SPARES;
  /** How long the read waits for a reply before it queries the spares. */
  private hedgeMs = 0;
  /** An owner that was queried for its digest was also queried for its state, as a hedge. That happens at most once. */
  private hedged = false;
  /** When the read escalated to every node that may hold the key. */
  private escalatedMs: number | undefined;

  constructor(operation: Operation, options: ReadOptions, replies: Replies) {
    this.operation = operation;
    this.options = options;
    this.replies = replies;
  }

  /** `quorum` is that of the current N. */
  begin(env: OperationEnv, quorum: Quorum): void {
    const { key, queriesAll, reportedBy, deadlineMs } = this.options;
    this.vnode = vnodeOf(positionOf(key), env.ring.vnodes);
    const preferences = env.preferences(this.vnode);
    const { owners } = preferences;
    this.replies.owners = owners;
    this.escalatedMs = undefined;
    const need =
      queriesAll === true || reportedBy !== undefined ? owners.length : Math.max(quorum.r, quorum.pr);
    const { queried, source, spares, hedgeMs } = planRead(env, preferences, need);
    this.spares = spares;
    for (const view of queried) this.query(env, view.name, view === source ? 'state' : 'digest');
    const unusable = owners.length - queried.length - spares.length;
    for (let i = 0; i < unusable; i++) this.useFallback(env);
    // However short the timeout, the spares must have time to reply.
    this.hedgeMs = this.hasSpares ? Math.min(hedgeMs, (deadlineMs - env.nowMs) / 4) : hedgeMs;
    env.wake(this.operation, Math.min(deadlineMs, env.nowMs + this.hedgeMs));
  }

  private query(env: OperationEnv, name: string, want: 'digest' | 'state'): void {
    this.replies.recordRequest(name, want, env.nowMs);
    env.sendRequest(
      this.operation,
      name,
      { kind: 'read', key: this.options.key, want },
      this.options.deadlineMs,
    );
  }

  /** Requests the states behind the digests that match no state received. */
  fetchDiffering(env: OperationEnv): void {
    assert(this.escalatedMs === undefined || !this.hasSpares, 'a read that has escalated has no spares');
    for (const { node } of this.replies.differing()) this.query(env, node, 'state');
  }

  /** Queries the spare owners: the first for `want`, and the others for their digests. */
  querySpares(env: OperationEnv, want: 'digest' | 'state'): void {
    const { spares } = this;
    if (spares.length === 0 || env.nowMs >= this.options.deadlineMs) return;
    this.spares = NO_SPARES;
    env.count('read_widened');
    for (const view of spares) this.query(env, view.name, view === spares[0] ? want : 'digest');
  }

  /** Whether some usable owner has not been queried. */
  get hasSpares(): boolean {
    return this.spares.length > 0;
  }

  get isReporterAwaited(): boolean {
    const { reportedBy } = this.options;
    const contact = reportedBy === undefined ? undefined : this.replies.contactOf(reportedBy);
    return contact !== undefined && contact.open > 0 && !contact.isOverdue;
  }

  // ---- nodes that refuse, are slow or are absent ----

  /** Makes up for a node that refused its request or let it time out. */
  replace(env: OperationEnv): void {
    this.querySpares(env, this.replies.hasState || this.replies.isStateInFlight ? 'digest' : 'state');
    // A read that has escalated has queried every node that may hold the key.
    if (this.escalatedMs === undefined) this.useFallback(env);
  }

  /** Queries one more fallback in place of an unavailable owner: it may hold writes that the owner missed. */
  private useFallback(env: OperationEnv): void {
    if (!this.options.quorum.sloppy) return;
    const { fallbacks } = env.preferences(this.vnode);
    const next = fallbacks.find(
      (name) => this.replies.contactOf(name) === undefined && env.node(name).isUsable(env.nowMs),
    );
    if (next !== undefined) this.query(env, next, 'state');
  }

  /** Call on the read's timer, which this sets again. */
  routeAroundSlow(env: OperationEnv): void {
    const { deadlineMs } = this.options;
    // The spares that are queried now may be slow too, so they get a hedge of their own.
    const hedgeAgainMs = this.hasSpares ? env.nowMs + this.hedgeMs : deadlineMs;
    this.hedge(env);
    for (const contact of this.replies.contacts)
      if (env.nowMs >= contact.sentMs + this.nodeTimeoutMs) this.giveUpOn(env, contact);
    env.wake(this.operation, Math.min(deadlineMs, hedgeAgainMs, this.nextWakeMs(env.nowMs)));
  }

  /**
   * Routes around slow owners: queries the spares, and requests the state from a second owner if none has
   * arrived. Only that second state needs the hedge budget, since digests add at most N - R small replies.
   */
  private hedge(env: OperationEnv): void {
    for (const contact of this.replies.contacts) contact.isOverdue ||= contact.reply === undefined;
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

  onGone(env: OperationEnv, contact: Contact): void {
    this.giveUpOn(env, contact);
    // The node crashed with the request, so stop expecting a late reply. One that arrives anyway still
    // counts.
    contact.late = 0;
  }

  /** Stops waiting for a node and queries a fallback instead. A late reply from the node still counts. */
  private giveUpOn(env: OperationEnv, contact: Contact): void {
    if (contact.open === 0) return;
    contact.failed = true;
    contact.late += contact.open;
    contact.open = 0;
    if (this.options.isForRegistry !== true) env.node(contact.node).recordTimeout(contact.sentMs, env.nowMs);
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

  /** Queries the silent owners that have come back. */
  recallOwners(env: OperationEnv): void {
    this.querySpares(env, 'state');
    for (const name of this.replies.silentOwners) {
      const { open = 0, sentMs = Number.NEGATIVE_INFINITY } = this.replies.contactOf(name) ?? {};
      if (open === 0 && isDueForRecall(env.node(name), sentMs, env.nowMs)) this.query(env, name, 'state');
    }
  }

  // ---- escalation ----

  /** Escalates if the read has not yet done so. The search is done once no request is pending. */
  searchAll(env: OperationEnv): 'pending' | 'done' {
    if (this.escalatedMs === undefined) this.escalate(env);
    return this.replies.isAnyOpen ? 'pending' : 'done';
  }

  /** Requests the state from every owner. A digest cannot tell which of them has the intact copy of a value. */
  searchIntactCopy(env: OperationEnv): 'pending' | 'done' {
    this.querySpares(env, 'state');
    for (const { node, wants, failed } of this.replies.contacts)
      if (wants === 'digest' && !failed) this.query(env, node, 'state');
    // An owner that is late may have the only intact copy.
    return this.replies.isRepairAwaited ? 'pending' : 'done';
  }

  /** Escalates only if a node that holds hints for the owners has not replied. */
  searchHints(env: OperationEnv): 'pending' | 'done' {
    const holders = this.options.quorum.sloppy
      ? hintHolders(env, this.vnode, this.replies.namedHolders)
      : NO_NODES;
    if (holders.some((name) => this.needsEscalation(name))) return this.searchAll(env);
    return this.isHolderOpen(env, holders) ? 'pending' : 'done';
  }

  /**
   * Queries all N owners and every hint holder before the read fails or reports "not found", including nodes
   * that it skipped at first.
   */
  private escalate(env: OperationEnv): void {
    this.escalatedMs = env.nowMs;
    this.spares = NO_SPARES;
    const { sloppy } = this.options.quorum;
    const likely = likelyHolders(env, this.vnode);
    const wanted = sloppy
      ? [...this.replies.owners, ...hintHolders(env, this.vnode, this.replies.namedHolders), ...likely]
      : this.replies.owners;
    for (const name of wanted) {
      if (this.replies.contactOf(name) === undefined && env.node(name).isWorthTrying(env.nowMs))
        this.query(env, name, 'state');
    }
    env.wake(this.operation, Math.min(this.options.deadlineMs, env.nowMs + HOLDER_WAIT_MS));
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
}

/**
 * Returns the members that hold hints for the owners, according to the owners' replies (`named`) or their own
 * heartbeats, unless those hints are all for other vnodes (rule 7). A holder may have become an owner since.
 */
function hintHolders(env: OperationEnv, vnode: number, named: readonly string[]): readonly string[] {
  // A transition replica is normally not read, but it may hold a hint from its time as a fallback.
  const { owners, fallbacks, transitionReplicas } = env.preferences(vnode);
  const holdsHints = (name: string | undefined): name is string =>
    name !== undefined &&
    (named.includes(name) ||
      env.node(name).status.lastReport?.hintsHeld.some(({ target }) => owners.includes(target)) === true);
  const holders = [...owners, ...fallbacks, ...transitionReplicas].filter(holdsHints);
  if (holders.length === 0) return holders;
  const likely = likelyHolders(env, vnode);
  return holders.filter(
    (name) => env.node(name).status.hintedVnodes?.has(vnode) !== false || likely.includes(name),
  );
}

/**
 * Returns the fallbacks that get new hints, now or once they are all back. Hint offers and heartbeats reveal a hint
 * only up to a second later.
 */
function likelyHolders(env: OperationEnv, vnode: number): readonly string[] {
  const { owners, fallbacks } = env.preferences(vnode);
  const writable = fallbacks.filter((name) => env.node(name).isWritable(env.nowMs));
  return [...fallbacks.slice(0, owners.length), ...writable.slice(0, owners.length)];
}

import { assert } from '@circlet/shared/assert.ts';
import { type Context, singleAttemptWrites } from '@circlet/shared/causality/context.ts';
import type { WriteId } from '@circlet/shared/causality/write-id.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import {
  type Attempt,
  dotsOfSuccessor,
  isBroken,
  hadNoEffect,
  markNoReply,
  mayBeLostOnBus,
  newAttempt,
} from './attempts.ts';
import { needsBusyOwner } from './backpressure.ts';
import {
  type Failure,
  type FinalRefusal,
  type NewWrite,
  type Outcome,
  overloaded,
  type Quorum,
  type ReadResult,
  type WriteRemarks,
} from '../client.ts';
import type { Copy } from './copies.ts';
import {
  isPassing,
  type Operation,
  type OperationEnv,
  type Reply,
  type RequestFailure,
  type StateReply,
  statePartsOf,
} from '../rpc/operation.ts';
import { type MergeRequest, mergeRequests } from '../rpc/merge-requests.ts';
import { ReconnectWait, replicasOf } from '../rpc/reconnect-wait.ts';
import { MintedWrite } from './minted.ts';
import { nodeTimeoutMs } from './node-timeout.ts';
import { Placement, hintSlotsOf, NO_REQUESTS, type Target } from './placement.ts';
import { ownersAwaited, patienceOf, quorumFor, type Shortfall, shortfall } from '../request/quorum.ts';
import { OWNER_POLL_MS, RECALL_MS } from '../cluster/absences.ts';
import type { NodeView } from '../cluster/node-view.ts';
import { pickFastest } from '../cluster/snitch.ts';

export interface Written extends WriteRemarks {
  readonly kind: 'written';
  readonly context: Context;
  readonly writeId: WriteId;
}

export type WriteOperationResult = Written | { readonly kind: 'failed'; readonly failure: Failure };

export interface WriteOptions {
  readonly id: number;
  readonly key: FullKey;
  readonly quorum: Quorum;
  readonly write: NewWrite;
  readonly context: Context;
  /**
   * The result of the preceding read, if it already contains this write: an earlier try succeeded and its
   * response was lost. The write must not be led again with that read's context, which can name the write's
   * own dot. A lead that lacks the write would mint a second dot, and on merging the write would supersede
   * itself.
   */
  readonly found?: ReadResult | undefined;
  /** The epoch of that read. A large write may wait for memory until a later one. */
  readonly foundEpoch?: number | undefined;
  /** `found` differs from the stored state only in its expiry. */
  readonly isTouch?: boolean | undefined;
  readonly deadlineMs: number;
  readonly tracedFor?: number | undefined;
  readonly done: (env: OperationEnv, result: WriteOperationResult) => void;
}

/** In `waiting`, the quorum needs members that are about to become usable, and no owner is sent anything. */
type Phase = 'waiting' | 'leading' | 'replicating' | 'answered' | 'over';

/**
 * After two leads have hung or failed, no third is tried: the write itself may be what breaks them (rule 20).
 */
const BROKEN_LEADS_MAX = 2;
/**
 * Hints fill up on all nodes at about the same time. After this many refusals, a copy that the quorum does not need is
 * left to anti-entropy, and not offered to every other node (rule 6).
 */
const REFUSED_HINTS_MAX = 2;
const MEMBER_WAIT_MS = 20;
/**
 * The backoff when every possible lead is behind the client's context. The missing writes are usually in
 * flight. The wait doubles each time, because every retry resends the whole write.
 */
const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 1_000;

/**
 * Runs one quorum write in two phases. First one replica, the lead, mints a dot and commits the write. Then
 * the coordinator sends the result to the other replicas, which merge it.
 *
 *    waiting --> leading --leadReply--> replicating --W slots acked--> answered --all copies placed--> over
 *                   \--refused, unreachable or timed out--> leading through the next replica (same write id)
 *
 * A new epoch or a reconnection restarts an unanswered write. It then waits if it must, and skips `leading` if it
 * already has a dot.
 *
 * A fallback stores a hint for each unreachable owner. The hint counts towards W in sloppy mode, but never
 * towards `pw`, and only once a majority of the owners has the write or the others are down (rule 44). While a slot moves, its transition replica is treated like its owner ({@link Copy}). Two
 * leads may mint two dots for one write (design principle 5), so acknowledgements are counted per write and
 * by distinct slot (rule 14).
 */
export class WriteOperation implements Operation {
  readonly id: number;
  readonly tracedFor: number | undefined;
  readonly isTouch: boolean;
  /** `options.done` is called exactly once, on entering `answered`. Only `over` follows that phase. */
  private phase: Phase = 'leading';
  private readonly options: WriteOptions;
  /** The request's quorum under the current N. */
  private quorum: Quorum;
  /** The copies that count towards the quorum. A restart empties it, so all are of the current epoch. */
  private readonly placement = new Placement();
  private readonly reconnect = new ReconnectWait();
  /**
   * The `lead` requests, oldest first. One that may have minted a dot stays, because it makes the outcome `unknown`.
   * None stays `open` across a restart.
   */
  private attempts: Attempt[] = [];
  /** Its `state` is set throughout `replicating`. Only a restart after a reap round clears it. */
  private readonly minted: MintedWrite;
  /** The epoch in which the state to replicate was read from a replica. */
  private readEpoch = 0;
  /**
   * Set when a reap round invalidates the minted state: the lead that minted the dot, and the only node that
   * may reconfirm it.
   */
  private originalLead: Pick<Attempt, 'node' | 'dots'> | undefined;
  /**
   * The current backoff. Above 0 once a replica has refused to lead only because it was behind the client's
   * context.
   */
  private backoffMs = 0;
  /** When the backoff ends and the next lead is tried. It is infinite outside a backoff. */
  private retryAtMs = Number.POSITIVE_INFINITY;
  /** A replica has reported that the write leaves a sibling. It is never cleared. */
  private hasSibling = false;
  /** An earlier request of the client had already stored this write. */
  private isReplayed: boolean;

  constructor(options: WriteOptions) {
    this.id = options.id;
    this.tracedFor = options.tracedFor;
    this.isTouch = options.isTouch === true;
    this.options = options;
    this.isReplayed = options.found !== undefined;
    this.quorum = options.quorum;
    this.minted = new MintedWrite(options.write, options.context, options.found);
  }

  /**
   * Whether the write has, or may still get, a second dot. The value is final once the client is answered.
   */
  get mayHaveDuplicateAttempt(): boolean {
    return this.originalLead !== undefined || (!this.minted.isSingleAttempt && this.outcome() !== 'none');
  }

  /** Whether a reap round has outdated the state in `found`. No lead can reconfirm that, so the write has failed. */
  get needsNewRead(): boolean {
    return this.options.found !== undefined && this.minted.state === undefined;
  }

  private get isAnswered(): boolean {
    return this.phase === 'answered' || this.isOver;
  }

  private get isOver(): boolean {
    return this.phase === 'over';
  }

  begin(env: OperationEnv): void {
    assert(!this.isAnswered, 'an answered write does not start over');
    assert(this.placement.targets.length === 0, 'no copy from before a restart counts');
    assert(
      this.attempts.every(({ status }) => status !== 'open'),
      'no attempt stays open across a restart',
    );
    if (this.readEpoch === 0) this.readEpoch = this.options.foundEpoch ?? env.ring.topology.epoch;
    if (this.minted.state !== undefined && this.readEpoch < env.ring.fence) this.discardMintedState();
    const vnode = vnodeOf(positionOf(this.options.key), env.ring.vnodes);
    const preferences = env.preferences(vnode);
    this.placement.preferences = preferences;
    this.quorum = quorumFor(this.options.quorum, env.ring.topology.replicas);
    this.addTargets(env, preferences.owners, 'owner');
    this.addTargets(env, preferences.transitionReplicas, 'transition');
    const verdict = this.placement.verdict(this.quorum, this.options.quorum);
    this.reconnect.reset(env);
    if (verdict.kind === 'impossible' && (env.awaitsMembers || this.awaitsReplicas(env))) {
      this.phase = 'waiting';
      env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + MEMBER_WAIT_MS));
      return;
    }
    if (verdict.kind === 'impossible') {
      // No request has been sent in this epoch, so the outcome is `none` unless an earlier attempt may have
      // succeeded.
      const reachable = this.reachable(verdict.from);
      this.fail(env, { ...reachable, code: 'quorum_unavailable', outcome: this.outcome() });
      // No reply or timer would wake the operation, so end it here even if a copy already exists.
      this.end(env);
      return;
    }
    this.phase = this.minted.state === undefined ? 'leading' : 'replicating';
    if (this.phase === 'leading') this.leadNext(env);
    else this.sendToIdle(env);
    this.wakeAfter(env, this.nodeTimeoutMs(env, undefined));
  }

  restart(env: OperationEnv): void {
    if (this.isAnswered) {
      this.end(env);
      return;
    }
    for (const attempt of this.attempts) if (attempt.status === 'open') markNoReply(attempt, 'past');
    this.placement.targets = [];
    this.begin(env);
  }

  private awaitsReplicas(env: OperationEnv): boolean {
    const replicas = replicasOf(this.placement.preferences);
    return !this.isAnswered && this.reconnect.begin(env, this, replicas, this.options.deadlineMs);
  }

  /**
   * Starts over with the replicas that have reconnected. They may lead again, but an attempt that may have minted a
   * dot stays on record (rule 14).
   */
  private restartAfterReconnect(env: OperationEnv): void {
    env.abandonRequests(this);
    const lost = this.attempts.filter(
      (each) => mayBeLostOnBus(each) && this.reconnect.hasReturned(env, each.node),
    );
    this.attempts = this.attempts.filter((each) => !(lost.includes(each) && hadNoEffect(each)));
    for (const attempt of lost) markNoReply(attempt, 'past');
    this.restart(env);
  }

  private wakeAfter(env: OperationEnv, waitMs: number): void {
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + waitMs, this.reconnect.untilMs));
  }

  /**
   * Discards state that was read before a reap round began and must not be sent after it (rule 8). The
   * original lead then reconfirms the write.
   */
  private discardMintedState(): void {
    this.minted.reset();
    this.originalLead = this.attempts.find(({ dots }) => dots.length > 0) ?? NO_NODE;
  }

  onReply(env: OperationEnv, node: string, requestId: number, reply: Reply): void {
    // Never count a reply after the deadline, even if this process was paused: the repair of a corrupt row
    // relies on that bound.
    if (env.nowMs > this.options.deadlineMs) this.onTimer(env);
    else if (reply.kind === 'leadReply') this.onLeadReply(env, requestId, reply);
    else if (reply.kind === 'mergeReply') this.onMergeReply(env, node, requestId);
  }

  onFailure(env: OperationEnv, node: string, requestId: number, failure: RequestFailure): void {
    if (this.isOver) return;
    const attempt = this.attempts.find((each) => each.requestId === requestId);
    if (attempt !== undefined) this.onLeadRefused(env, attempt, failure);
    else this.onCopyRefused(env, node, requestId, failure);
    this.evaluate(env);
  }

  markPossiblyDone(requestId: number): void {
    const attempt = this.attempts.find((each) => each.requestId === requestId);
    if (attempt !== undefined) attempt.possiblyDone = true;
  }

  onTimer(env: OperationEnv): void {
    if (this.isOver) return;
    if (this.phase === 'waiting' && env.nowMs < this.options.deadlineMs) {
      this.restartAfterReconnect(env);
      return;
    }
    if (env.nowMs >= this.options.deadlineMs) {
      if (!this.isAnswered) this.decideAtDeadline(env);
      this.end(env);
      return;
    }
    const wasWaiting = this.reconnect.isWaiting;
    if (this.reconnect.end(env) && !this.isAnswered) {
      this.restartAfterReconnect(env);
      return;
    }
    if (wasWaiting && !this.attempts.some(({ status }) => status === 'open')) this.leadNext(env);
    this.giveUpOn(env, (node, sentMs) => env.nowMs - sentMs >= this.nodeTimeoutMs(env, node));
    this.evaluate(env);
    if (this.isOver) return;
    if (env.nowMs >= this.retryAtMs) {
      this.retryAtMs = Number.POSITIVE_INFINITY;
      this.leadNext(env);
    }
    if (this.isOver) return;
    this.wakeAfter(env, this.isHeld ? OWNER_POLL_MS : this.options.quorum.timeoutMs / 8);
  }

  onSiblingLeft(): void {
    this.hasSibling = true;
  }

  onNodeGone(env: OperationEnv, node: string): void {
    if (this.isOver) return;
    this.giveUpOn(env, (name) => name === node);
    this.evaluate(env);
  }

  onStuck(env: OperationEnv, node: string, requestId: number): void {
    const attempt = this.attempts.find((each) => each.requestId === requestId);
    if (this.phase !== 'leading' || attempt?.status !== 'open' || this.nextLead(env) === undefined) return;
    // The attempt has not timed out, so a refusal that follows still proves that it had no effect.
    attempt.status = 'silent';
    this.failTarget(env, node);
    this.leadNext(env);
  }

  /** Adds each writable node as a target, and a fallback for each of the others. */
  private addTargets(env: OperationEnv, names: readonly (string | undefined)[], role: Copy['role']): void {
    for (let slot = 0; slot < names.length; slot++) {
      const name = names[slot];
      if (name === undefined) continue;
      if (env.node(name).isWritable(env.nowMs, this.options.write.deleted) && !env.ring.isRemoved(name))
        this.placement.add(env, name, slot, role, 'row');
      else this.useFallback(env, slot, role);
    }
  }

  // ---- phase 1: the lead mints a dot ----

  private leadNext(env: OperationEnv): void {
    if (this.phase !== 'leading') return;
    if (this.outcome() === 'none' && needsBusyOwner(env, this.placement.preferences.owners, this.quorum.w)) {
      this.fail(env, overloaded('none'));
      return;
    }
    const broken = this.attempts.filter(isBroken).length;
    const next = broken >= BROKEN_LEADS_MAX ? undefined : this.nextLead(env);
    if (next === undefined && this.originalLead !== undefined) {
      this.failWithoutLead(env);
      return;
    }
    if (next === undefined) {
      if (this.attempts.some(({ failure }) => failure === 'incomplete')) {
        // These replicas are behind the client's context and will catch up. They did nothing, unless an
        // earlier boot did, so they can be retried.
        this.attempts = this.attempts.filter(
          ({ failure, possiblyDone }) => failure !== 'incomplete' || possiblyDone,
        );
        this.backoffMs = Math.min(BACKOFF_MS_MAX, Math.max(BACKOFF_MS_MIN, 2 * this.backoffMs));
        this.retryAtMs = env.nowMs + this.backoffMs;
        env.wake(this, Math.min(this.options.deadlineMs, this.retryAtMs));
        return;
      }
      if (this.awaitsReplicas(env)) return;
      // A lead that timed out may still reply. Only if all have refused is there nothing to wait for.
      if (this.attempts.every((attempt) => attempt.status === 'refused')) this.failWithoutLead(env);
      return;
    }
    const { key, write, context } = this.options;
    next.status = 'open';
    next.sentMs = env.nowMs;
    const requestId = env.sendRequest(
      this,
      next.node,
      {
        kind: 'lead',
        key,
        hintSlots: hintSlotsOf(next),
        writeId: write.writeId,
        keyed: write.keyed && write.isSequenced !== true,
        context,
        reconfirms: this.originalLead?.dots ?? [],
        deleted: write.deleted,
        writtenAtMs: write.writtenAtMs,
        ttlSeconds: write.packedTtl,
        check: write.check,
        body: write.body,
        siblingsMax: env.siblingsMax,
      },
      this.options.deadlineMs,
    );
    this.attempts.push(newAttempt(next.node, requestId, env.nowMs));
    if (this.attempts.length > 1) env.count('write_led_again');
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + this.nodeTimeoutMs(env, next.node)));
  }

  /**
   * Chooses the next lead: the vnode's preferred lead unless another owner is clearly faster, then the other
   * owners, then a fallback. A transition replica never leads: while it is being filled, it knows neither the
   * siblings that the write replaces nor whether the write was already applied.
   */
  private nextLead(env: OperationEnv): Target | undefined {
    if (this.originalLead !== undefined)
      return this.placement.targets.find(
        ({ node, status }) => node === this.originalLead?.node && status === 'idle',
      );
    const { targets, preferences } = this.placement;
    const owners: NodeView[] = [];
    for (const target of targets)
      if (target.role === 'owner' && !target.isHint && this.mayLead(target))
        owners.push(env.node(target.node));
    // A refilling owner gives its time to the refill.
    const isRefilling = ({ name }: NodeView) => this.placement.targetOf(name)?.isRefilling === true;
    const prompt = owners.filter(
      (view) => !view.isHung && !view.writeWindow.isFull(env.nowMs) && !isRefilling(view),
    );
    const best = pickFastest(prompt.length > 0 ? prompt : owners, preferences.lead, 'writes', env.nowMs);
    if (best !== undefined) return this.placement.targetOf(best.name);
    return this.options.quorum.sloppy ? targets.find((each) => each.isHint && this.mayLead(each)) : undefined;
  }

  /**
   * Whether the target has neither failed nor been tried. An attempt that a topology change interrupted does
   * not rule out its node, which may be the only possible lead.
   */
  private mayLead({ node, status }: Target): boolean {
    return status !== 'failed' && !this.attempts.some((each) => each.node === node && each.status !== 'past');
  }

  private onLeadReply(env: OperationEnv, requestId: number, reply: StateReply<'leadReply'>): void {
    const attempt = this.attempts.find((each) => each.requestId === requestId);
    if (attempt === undefined || this.isOver) return;
    // A lead sends its state if the write's context is truncated, or if the write is already superseded there,
    // because the superseding state must then reach W copies instead (rule 22).
    const parts = statePartsOf(reply);
    attempt.status = 'led';
    attempt.dots = reply.outcome === 'closed' ? dotsOfSuccessor(parts) : reply.dots;
    this.markAcked(attempt.node);
    this.minted.addReply(parts, reply);
    this.readEpoch = env.ring.topology.epoch;
    if (this.phase !== 'leading') {
      this.sendDuplicateDot(env);
    } else {
      this.phase = 'replicating';
      // If only this coordinator knows the id and the first lead minted the dot, no other lead will ever be
      // tried.
      const isOnlyMint = this.attempts.length === 1 && !attempt.possiblyDone && reply.outcome === 'minted';
      this.minted.isSingleAttempt = isOnlyMint && !this.options.write.keyed;
      // A lead may also know the write from another of this coordinator's attempts.
      const isFirst =
        !attempt.possiblyDone && this.attempts.every((each) => each === attempt || hadNoEffect(each));
      this.isReplayed = isFirst && reply.outcome !== 'minted';
      this.sendToIdle(env);
    }
    this.evaluate(env);
  }

  /**
   * Sends the dot of a duplicate attempt to the replicas that were already sent the write. The client's
   * context includes that dot, so its next read would otherwise depend on the one node that has it. This is
   * best effort.
   */
  private sendDuplicateDot(env: OperationEnv): void {
    const { state, context } = this.minted;
    if (state === undefined) return;
    for (const target of this.placement.targets) {
      if (target.status === 'idle' || target.status === 'failed') continue;
      const { key, deadlineMs } = this.options;
      for (const request of mergeRequests(key, state, singleAttemptWrites(context), hintSlotsOf(target))) {
        env.sendRequest(this, target.node, request, deadlineMs);
      }
    }
  }

  // ---- phase 2: the other replicas merge the write ----

  private sendToIdle(env: OperationEnv): void {
    // The owners get the same requests, so the state is encoded once for all of them.
    let forOwners: readonly MergeRequest[] | undefined;
    for (const target of this.placement.targets) {
      if (target.status !== 'idle') continue;
      if (target.isHint) this.sendState(env, target);
      else this.sendState(env, target, (forOwners ??= this.requestsFor(target)));
    }
  }

  /** Returns the requests that give the target its copy, or undefined until a lead has replied. */
  private requestsFor(target: Target): readonly MergeRequest[] | undefined {
    const { state } = this.minted;
    if (state === undefined) return undefined;
    return mergeRequests(this.options.key, state, this.minted.singleAttempt, hintSlotsOf(target));
  }

  private sendState(env: OperationEnv, target: Target, requests = this.requestsFor(target)): void {
    if (requests === undefined) return;
    target.status = 'open';
    target.sentMs = env.nowMs;
    target.unacked = requests.map((request) =>
      env.sendRequest(this, target.node, request, this.options.deadlineMs),
    );
  }

  private onMergeReply(env: OperationEnv, node: string, requestId: number): void {
    const target = this.placement.targetOf(node);
    if (target === undefined || !target.unacked.includes(requestId)) return;
    target.unacked = target.unacked.filter((id) => id !== requestId);
    if (target.unacked.length > 0) return;
    // A node that cannot touch acknowledges but keeps its expiry. It would ignore a hint too, so it gets no fallback.
    target.hasRefused = this.isTouch && !env.node(node).peer.can('touch');
    target.status = target.hasRefused ? 'failed' : 'acked';
    this.evaluate(env);
  }

  private markAcked(node: string): void {
    const target = this.placement.targetOf(node);
    if (target !== undefined) target.status = 'acked';
  }

  // ---- refusals and timeouts ----

  private onLeadRefused(env: OperationEnv, attempt: Attempt, failure: RequestFailure): void {
    attempt.status = 'refused';
    attempt.failure = failure;
    const target = this.placement.targetOf(attempt.node);
    // A node that lacks some of what the write replaces cannot lead, but it can merge its copy. A busy owner refuses
    // new writes long before it refuses copies, and a hint would add to the load.
    const takesCopy = failure === 'incomplete' || (failure === 'busy' && target?.isHint === false);
    if (target !== undefined) target.hasRefused = !takesCopy && !isPassing(failure);
    if (this.phase !== 'leading') {
      // Another node has led the write meanwhile. A node that cannot lead may still accept its copy.
      const lacksCopy = target?.status === 'open' || (takesCopy && target?.status === 'failed');
      if (lacksCopy && target.unacked.length === 0) this.sendState(env, target);
      return;
    }
    if (isFinal(failure)) {
      this.failWithFinalRefusal(env, failure);
      return;
    }
    // An idle original lead would be sent the write again at once, for as long as it is busy.
    const wouldRepeat = failure === 'busy' && this.originalLead !== undefined;
    if (takesCopy && !wouldRepeat && target !== undefined) target.status = 'idle';
    else this.failTarget(env, attempt.node);
    // Only one attempt is open at a time. If this refusal came after a timeout, the next lead was already
    // tried.
    if (!this.attempts.some((each) => each.status === 'open')) this.leadNext(env);
  }

  private onCopyRefused(env: OperationEnv, node: string, requestId: number, failure: RequestFailure): void {
    const target = this.placement.targetOf(node);
    if (target === undefined || !target.unacked.includes(requestId)) return;
    target.unacked = NO_REQUESTS;
    target.hasRefused = !isPassing(failure);
    this.failTarget(env, node);
  }

  private failTarget(env: OperationEnv, node: string): void {
    const target = this.placement.targetOf(node);
    if (target === undefined || target.status === 'acked') return;
    target.status = 'failed';
    if (this.placement.refusedHints < REFUSED_HINTS_MAX || this.needsAnotherCopy)
      this.useFallback(env, target.slot, target.role);
  }

  /** Whether the client waits for a quorum that the present targets cannot meet. */
  private get needsAnotherCopy(): boolean {
    return !this.isAnswered && this.placement.verdict(this.quorum, this.options.quorum).kind === 'impossible';
  }

  private useFallback(env: OperationEnv, slot: number, role: Copy['role']): void {
    const target = this.placement.useFallback(env, slot, role);
    if (target !== undefined) this.sendState(env, target);
  }

  /**
   * Stops waiting for the nodes that `isLost` selects, and uses fallbacks for them. A timeout is not a
   * refusal: the node may have applied the write, and a late reply still counts.
   */
  private giveUpOn(env: OperationEnv, isLost: (node: string, sentMs: number) => boolean): void {
    for (const attempt of this.attempts) {
      if (attempt.status !== 'open' || !isLost(attempt.node, attempt.sentMs)) continue;
      markNoReply(attempt, 'silent');
      env.node(attempt.node).recordTimeout(attempt.sentMs, env.nowMs);
      this.failTarget(env, attempt.node);
      this.leadNext(env);
    }
    // Iterate over a copy: a failed target may add a fallback, whose request has only just been sent.
    for (const target of this.placement.targets.slice()) {
      if (target.status !== 'open' || this.isLeading(target.node)) continue;
      if (!isLost(target.node, target.sentMs)) continue;
      env.node(target.node).recordTimeout(target.sentMs, env.nowMs);
      this.failTarget(env, target.node);
    }
  }

  private isLeading(node: string): boolean {
    return this.attempts.some((attempt) => attempt.node === node && attempt.status === 'open');
  }

  private nodeTimeoutMs(env: OperationEnv, node: string | undefined): number {
    return nodeTimeoutMs(env, node, this.options.quorum.timeoutMs);
  }

  // ---- completion ----

  /**
   * Answers the client once the quorum is met or impossible, and ends the operation once all copies are
   * placed.
   */
  private evaluate(env: OperationEnv): void {
    if (this.phase === 'replicating') {
      assert(this.minted.state !== undefined, 'a replicating write has a state');
      const verdict = this.placement.verdict(this.quorum, this.options.quorum);
      if (verdict.kind === 'met' && this.awaitsOwners(env)) {
        this.recallOwners(env);
        this.wakeAfter(env, OWNER_POLL_MS);
      } else if (verdict.kind === 'met') {
        this.succeed(env);
      } else if (verdict.kind === 'impossible' && !this.awaitsReplicas(env) && !this.mayGetLateReply()) {
        const { need, got, from } = verdict;
        this.fail(env, { code: 'quorum_unavailable', need, got, from, outcome: this.outcome() });
        return;
      }
    }
    if (this.phase === 'answered' && this.placement.isSettled) this.end(env);
  }

  /** Whether W replicas have the write, and the client has not been told because too few of them are owners. */
  private get isHeld(): boolean {
    return (
      this.phase === 'replicating' && this.placement.verdict(this.quorum, this.options.quorum).kind === 'met'
    );
  }

  /** Whether a read of the owners could miss the write, although an owner that lacks it may be back in a moment. */
  private awaitsOwners(env: OperationEnv): boolean {
    const { placement, quorum } = this;
    if (placement.ownersAcked >= ownersAwaited(quorum.w, env.ring.topology.replicas)) return false;
    return placement.preferences.owners.some((name) => {
      const target = placement.targetOf(name);
      const view = env.node(name);
      const isFull = view.isUsable(env.nowMs) && !view.isWritable(env.nowMs, this.options.write.deleted);
      const hasAnswered = target?.status === 'acked' || target?.hasRefused === true || isFull;
      const isDown = env.isAnyAnswering && view.isGivenUp(patienceOf(quorum), env.nowMs);
      return !hasAnswered && !isDown;
    });
  }

  /** Sends the write to the owners that were absent and have come back. */
  private recallOwners(env: OperationEnv): void {
    for (const [slot, name] of this.placement.preferences.owners.entries()) {
      const view = env.node(name);
      if (!view.isWritable(env.nowMs, this.options.write.deleted)) continue;
      const target = this.placement.targetOf(name);
      if (target === undefined) {
        this.sendState(env, this.placement.add(env, name, slot, 'owner', 'row'));
      } else if (target.status === 'failed' && !target.hasRefused) {
        const isBack = view.heardMs > target.sentMs && env.nowMs >= target.sentMs + RECALL_MS;
        if (isBack) this.sendState(env, target);
      }
    }
  }

  /** Whether a node that timed out could still reply before the deadline. */
  private mayGetLateReply(): boolean {
    return this.placement.isAnyLate || this.attempts.some(({ status }) => status === 'silent');
  }

  private succeed(env: OperationEnv): void {
    this.phase = 'answered';
    const { generation } = env.ring.topology;
    this.options.done(env, {
      kind: 'written',
      ...this.minted.response(generation),
      isReplayed: this.isReplayed || undefined,
      hasSibling: this.hasSibling || undefined,
    });
  }

  private failWithFinalRefusal(env: OperationEnv, code: FinalRefusal): void {
    if (this.outcome() === 'none') {
      this.fail(env, { code });
    } else {
      // An earlier attempt may have succeeded, and this refusal does not undo it.
      this.fail(env, {
        ...this.reachable('any'),
        code: 'quorum_unavailable',
        outcome: 'unknown',
        refusal: code,
      });
    }
  }

  private failWithoutLead(env: OperationEnv): void {
    if (this.attempts.some((attempt) => attempt.failure === 'internal')) {
      this.fail(env, { code: 'internal', outcome: 'unknown' });
    } else if (this.outcome() === 'none' && this.attempts.every((attempt) => attempt.failure === 'busy')) {
      this.fail(env, overloaded('none'));
    } else {
      this.fail(env, { ...this.reachable('any'), code: 'quorum_unavailable', outcome: this.outcome() });
    }
  }

  private failWithoutOwners(env: OperationEnv): void {
    const need = ownersAwaited(this.quorum.w, env.ring.topology.replicas);
    const got = this.placement.ownersAcked;
    this.fail(env, { code: 'timeout', need, got, from: 'owners', outcome: 'unknown' });
  }

  private decideAtDeadline(env: OperationEnv): void {
    if (this.isHeld) {
      // The write is on W disks, but a read of owners that are not down could miss it (rule 44).
      if (this.awaitsOwners(env)) this.failWithoutOwners(env);
      else this.succeed(env);
      return;
    }
    const outcome = this.outcome();
    if (this.backoffMs > 0 && outcome === 'none') {
      this.fail(env, { code: 'stale_replicas', outcome });
      return;
    }
    const code = outcome === 'none' ? 'quorum_unavailable' : 'timeout';
    this.fail(env, { ...this.reachable('any'), code, outcome });
  }

  /** Returns `none` only if every attempt was refused by its lead or never reached one (rule 14). */
  private outcome(): Outcome {
    return this.options.found === undefined && this.attempts.every(hadNoEffect) ? 'none' : 'unknown';
  }

  private reachable(from: Shortfall['from']): Shortfall {
    const { quorum, tally } = this.placement.decisiveQuorum(this.quorum, this.options.quorum);
    return shortfall(quorum, tally, this.attempts.length > 0, from);
  }

  private fail(env: OperationEnv, failure: Failure): void {
    if (!this.isAnswered) {
      this.phase = 'answered';
      this.options.done(env, { kind: 'failed', failure });
    }
    // Keep replicating a write that has a copy: its outcome is unknown anyway, and more copies do no harm.
    if (this.minted.state === undefined) this.end(env);
  }

  private end(env: OperationEnv): void {
    if (this.isOver) return;
    assert(this.isAnswered, 'a write ends only after its client is answered');
    this.phase = 'over';
    env.finish(this);
  }
}

function isFinal(failure: RequestFailure): failure is FinalRefusal {
  return (
    failure === 'too_many_siblings' ||
    failure === 'history_full' ||
    failure === 'idempotency_mismatch' ||
    failure === 'sequence_passed'
  );
}

/** Matches no node, so the write fails for lack of a lead. */
const NO_NODE = { node: '', dots: [] };

import { type Context, soleWrites } from '@circlet/shared/causality/context.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import {
  type Attempt,
  dotsOfHeir,
  isBroken,
  isUndone,
  markUnheard,
  newAttempt,
  takePart,
} from './attempts.ts';
import type { Failure, FinalRefusal, NewWrite, Outcome, Quorum, Reading } from '../client.ts';
import type { Copy } from './copies.ts';
import {
  type OperationEnv,
  mergeQuestions,
  type Operation,
  type Reply,
  type RequestFailure,
} from '../rpc/operation.ts';
import { Minted } from './minted.ts';
import { Placement, slotsOwed, type Target } from './placement.ts';
import { type Shortfall, shortfall, writeVerdict } from '../request/quorum.ts';
import { quickest } from '../cluster/snitch.ts';

/**
 * One write: a lead replica gives it a dot and commits it, then everybody else merges it.
 *
 *     leading --led--> replicating --W distinct slots committed--> answered --all copies and hints placed--> over
 *        \--refused, unreachable, silent--> leading through the next (same write-id)
 *
 * For every owner that cannot be reached a fallback takes the copy and owes it as a hint; in sloppy mode it counts for W,
 * never for `pw`. While a slot moves, all this goes for its second node too ({@link Copy}). Attempts through two leads may
 * mint two dots: they are one write (law 5), so acks are counted per write, by distinct slot (protocol.md, rule 14).
 */
export type WriteResult =
  | { readonly kind: 'written'; readonly context: Context }
  | { readonly kind: 'failed'; readonly failure: Failure };

export interface WriteOptions {
  readonly id: number;
  readonly key: FullKey;
  readonly quorum: Quorum;
  readonly write: NewWrite;
  readonly context: Context;
  /**
   * What was read, when the write is in it: done before, and its answer lost. It must not be led again with the context of
   * that reading, which can name a dot of its own: a lead without the write would mint another, and where the two met, the
   * write would have superseded itself.
   */
  readonly found?: Reading | undefined;
  readonly deadlineMs: number;
  readonly tracedFor?: number | undefined;
  readonly done: (env: OperationEnv, result: WriteResult) => void;
}

/** After two leads that hung or broke, a third is not tried: the write itself may be what breaks them (rule 20). */
const BROKEN_LEADS_MAX = 2;
const WRITE_UNKNOWN_MS = 50;
const MEMBER_WAIT_MS = 20;
/** What a read has found missing is under way then. Each time twice as long is waited, as all of the write is sent again. */
const BEHIND_WAIT_MS = 50;
const BEHIND_WAIT_MS_MAX = 1_000;

export class WriteOperation implements Operation {
  readonly id: number;
  readonly tracedFor: number | undefined;
  private readonly options: WriteOptions;
  private readonly placement = new Placement();
  private attempts: Attempt[] = [];
  private readonly minted: Minted;
  /** The epoch in which its state was read. */
  private readIn = 0;
  /** Who gave the write a dot before a reap round began, and is the only one to be asked for it again. */
  private restater: Pick<Attempt, 'node' | 'dots'> | undefined;
  /** Above 0 when somebody could have led it, but for what its context has seen. */
  private behindMs = 0;
  private askAgainMs = Number.POSITIVE_INFINITY;
  private answered = false;
  private over = false;
  /** Nothing was asked yet: members that are needed are on their way. */
  private isWaiting = false;

  constructor(options: WriteOptions) {
    this.id = options.id;
    this.tracedFor = options.tracedFor;
    this.options = options;
    this.minted = new Minted(options.write, options.context, options.found);
  }

  /** Whether the write may have, or get, a second dot. Final once the write is answered. */
  get mayHaveTwin(): boolean {
    return this.restater !== undefined || (!this.minted.isSole && this.outcome() !== 'none');
  }

  begin(env: OperationEnv): void {
    if (this.options.found !== undefined && this.readIn === 0) this.readIn = env.ring.topology.epoch;
    const vnode = vnodeOf(positionOf(this.options.key), env.ring.vnodes);
    const preferences = env.preferences(vnode);
    this.placement.preferences = preferences;
    this.choose(env, preferences.owners, 'owner');
    this.choose(env, preferences.transitionReplicas, 'second');
    const verdict = writeVerdict(this.options.quorum, this.placement.tally());
    if (verdict.kind === 'impossible' && env.awaitsMembers) {
      this.isWaiting = true;
      env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + MEMBER_WAIT_MS));
      return;
    }
    if (verdict.kind === 'impossible') {
      // Known before anything is sent, so it can never appear.
      const reachable = this.reachable(verdict.from);
      this.fail(env, { ...reachable, code: 'quorum_unavailable', outcome: this.outcome() });
      // Nothing was asked, so nothing would wake it, also when there is a copy already.
      this.end(env);
      return;
    }
    if (this.minted.state === undefined) this.leadNext(env);
    else this.sendToIdle(env);
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + this.silentMs(env, undefined)));
  }

  restart(env: OperationEnv): void {
    if (this.over) return;
    if (this.answered) {
      this.end(env);
      return;
    }
    for (const attempt of this.attempts) if (attempt.status === 'open') markUnheard(attempt, 'past');
    if (this.minted.state !== undefined && this.readIn < env.ring.fence) this.forget();
    this.isWaiting = false;
    this.placement.targets = [];
    this.begin(env);
  }

  /** What was read before a reap round began is not sent behind it (rule 8): its lead says anew what has become of the write. */
  private forget(): void {
    this.minted.forget();
    this.restater = this.attempts.find(({ dots }) => dots.length > 0) ?? NO_NODE;
  }

  replied(env: OperationEnv, node: string, requestId: number, reply: Reply): void {
    // Nothing is counted late, not even by a pod that stood still: a damaged row is made whole on the strength of that.
    if (env.nowMs > this.options.deadlineMs) this.check(env);
    else if (reply.kind === 'leadReply') this.led(env, requestId, reply);
    else if (reply.kind === 'mergeReply') this.merged(env, node, requestId);
  }

  onFailure(env: OperationEnv, node: string, requestId: number, why: RequestFailure): void {
    if (this.over) return;
    const attempt = this.attempts.find((each) => each.requestId === requestId);
    if (attempt !== undefined) this.leadRefused(env, attempt, why);
    else this.copyRefused(env, node, requestId);
    this.evaluate(env);
  }

  mayBeDone(requestId: number): void {
    const attempt = this.attempts.find((each) => each.requestId === requestId);
    if (attempt !== undefined) attempt.mayBeDone = true;
  }

  check(env: OperationEnv): void {
    if (this.over) return;
    if (this.isWaiting && env.nowMs < this.options.deadlineMs) {
      this.restart(env);
      return;
    }
    if (env.nowMs >= this.options.deadlineMs) {
      if (!this.answered) this.failAtDeadline(env);
      this.end(env);
      return;
    }
    this.giveUpOn(env, (node, sentMs) => env.nowMs - sentMs >= this.silentMs(env, node));
    this.evaluate(env);
    if (this.over) return;
    if (env.nowMs >= this.askAgainMs) {
      this.askAgainMs = Number.POSITIVE_INFINITY;
      this.leadNext(env);
    }
    if (this.over) return;
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + this.options.quorum.timeoutMs / 8));
  }

  gone(env: OperationEnv, node: string): void {
    if (this.over) return;
    this.giveUpOn(env, (name) => name === node);
    this.evaluate(env);
  }

  private choose(env: OperationEnv, names: readonly (string | undefined)[], half: Copy['half']): void {
    for (let slot = 0; slot < names.length; slot++) {
      const name = names[slot];
      if (name === undefined) continue;
      if (env.node(name).isWritable(env.nowMs)) this.placement.add(env, name, slot, half, false);
      else this.useFallback(env, slot, half);
    }
  }

  // ---- step 1: a lead ----

  private leadNext(env: OperationEnv): void {
    if (this.minted.state !== undefined || this.answered || this.over) return;
    const broken = this.attempts.filter(isBroken).length;
    const next = broken >= BROKEN_LEADS_MAX ? undefined : this.nextLead(env);
    if (next === undefined && this.restater !== undefined) {
      this.failUnled(env);
      return;
    }
    if (next === undefined) {
      if (this.attempts.some(({ why }) => why === 'incomplete')) {
        // They have not seen all that the client has, and will. Nothing was done there, unless by an earlier life, so they can be asked again.
        this.attempts = this.attempts.filter(({ why, mayBeDone }) => why !== 'incomplete' || mayBeDone);
        this.behindMs = Math.min(BEHIND_WAIT_MS_MAX, Math.max(BEHIND_WAIT_MS, 2 * this.behindMs));
        this.askAgainMs = env.nowMs + this.behindMs;
        env.wake(this, Math.min(this.options.deadlineMs, this.askAgainMs));
        return;
      }
      // A lead that is only late may still answer; if none can be, this write never happens.
      if (this.attempts.every((attempt) => attempt.status === 'refused')) this.failUnled(env);
      return;
    }
    const { key, write, context } = this.options;
    next.status = 'open';
    next.sentMs = env.nowMs;
    const requestId = env.ask(
      this,
      next.node,
      {
        kind: 'lead',
        key,
        hintSlots: slotsOwed(next),
        writeId: write.writeId,
        keyed: write.keyed && write.isSequenced !== true,
        context,
        reconfirms: this.restater?.dots ?? [],
        deleted: write.deleted,
        writtenAtMs: write.writtenAtMs,
        ttlSeconds: write.ttlSeconds,
        check: write.check,
        body: write.body,
        siblingsMax: env.siblingsMax,
      },
      this.options.deadlineMs,
    );
    this.attempts.push(newAttempt(next.node, requestId, env.nowMs));
    if (this.attempts.length > 1) env.count('write_led_again');
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + this.silentMs(env, next.node)));
  }

  /**
   * An owner if there is one, the vnode's lead first, unless it is clearly slower than another; else a fallback. Never a
   * second: one that is being filled knows neither the siblings that the write replaces nor whether it was done before.
   */
  private nextLead(env: OperationEnv): Target | undefined {
    if (this.restater !== undefined)
      return this.placement.targets.find(
        ({ node, status }) => node === this.restater?.node && status === 'idle',
      );
    // That another topology has come says nothing of a node, which may be the only one that can lead.
    const isTried = (name: string) =>
      this.attempts.some(({ node, status }) => node === name && status !== 'past');
    const open = this.placement.targets.filter(({ node, status }) => status !== 'failed' && !isTried(node));
    const owners = open.flatMap(({ node, half, isHint }) => (half === 'owner' && !isHint ? [node] : []));
    const best = quickest(env, owners, this.placement.preferences.lead, 'writes');
    if (best !== undefined) return this.placement.of(best);
    return this.options.quorum.sloppy ? open.find(({ isHint }) => isHint) : undefined;
  }

  private led(env: OperationEnv, requestId: number, reply: MessageOf<'leadReply'>): void {
    const attempt = this.attempts.find((each) => each.requestId === requestId);
    if (attempt === undefined || this.over) return;
    if (reply.state.length > 0 && !takePart(attempt, reply)) return;
    attempt.status = 'led';
    attempt.dots = reply.outcome === 'closed' ? dotsOfHeir(attempt) : reply.dots;
    this.acked(attempt.node);
    const isFirst = this.minted.state === undefined;
    this.minted.take(attempt.parts, reply);
    this.readIn = env.ring.topology.epoch;
    if (!isFirst) {
      this.tellTwin(env);
    } else {
      // Its id is ours alone, the first lead gave it a dot, and no other will be asked: it can have no twin.
      const isOnlyMint = this.attempts.length === 1 && !attempt.mayBeDone && reply.outcome === 'minted';
      this.minted.isSole = isOnlyMint && !this.options.write.keyed;
      this.sendToIdle(env);
    }
    this.evaluate(env);
  }

  /**
   * A second attempt was done too. Its dot is in the context that the client gets, so the copies placed before are told
   * of it: else a session would wait for the one node that has it. Nothing depends on whether they hear it.
   */
  private tellTwin(env: OperationEnv): void {
    const { state, context } = this.minted;
    if (state === undefined) return;
    for (const target of this.placement.targets) {
      if (target.status === 'idle' || target.status === 'failed') continue;
      const { key, deadlineMs } = this.options;
      for (const question of mergeQuestions(key, state, soleWrites(context), slotsOwed(target), false)) {
        env.ask(this, target.node, question, deadlineMs);
      }
    }
  }

  // ---- step 2: everybody else ----

  private sendToIdle(env: OperationEnv): void {
    for (const target of this.placement.targets) if (target.status === 'idle') this.sendState(env, target);
  }

  private sendState(env: OperationEnv, target: Target): void {
    const { state, singleAttempt } = this.minted;
    if (state === undefined) return;
    target.status = 'open';
    target.sentMs = env.nowMs;
    target.unacked.clear();
    for (const question of mergeQuestions(this.options.key, state, singleAttempt, slotsOwed(target), false)) {
      target.unacked.add(env.ask(this, target.node, question, this.options.deadlineMs));
    }
  }

  private merged(env: OperationEnv, node: string, requestId: number): void {
    const target = this.placement.of(node);
    if (target === undefined || !target.unacked.delete(requestId) || target.unacked.size > 0) return;
    this.acked(node);
    this.evaluate(env);
  }

  private acked(node: string): void {
    const target = this.placement.of(node);
    if (target !== undefined) target.status = 'acked';
  }

  // ---- setbacks ----

  private leadRefused(env: OperationEnv, attempt: Attempt, why: RequestFailure): void {
    attempt.status = 'refused';
    attempt.why = why;
    if (this.minted.state !== undefined) {
      // Another has led meanwhile. What keeps this one from leading need not keep it from taking its copy.
      const target = this.placement.of(attempt.node);
      if (target?.status === 'open' && target.unacked.size === 0) this.sendState(env, target);
      return;
    }
    if (isFinal(why)) {
      this.refusedForGood(env, why);
      return;
    }
    const target = this.placement.of(attempt.node);
    // It has not heard of all that the write replaces, and will with its copy.
    if (why === 'incomplete' && target !== undefined) target.status = 'idle';
    else this.targetFailed(env, attempt.node);
    // A refusal by one that was given up as silent: another has been asked since, and one at a time leads.
    if (!this.attempts.some((each) => each.status === 'open')) this.leadNext(env);
  }

  private copyRefused(env: OperationEnv, node: string, requestId: number): void {
    const target = this.placement.of(node);
    if (target === undefined || !target.unacked.has(requestId)) return;
    target.unacked.clear();
    this.targetFailed(env, node);
  }

  private targetFailed(env: OperationEnv, node: string): void {
    const target = this.placement.of(node);
    if (target === undefined || target.status === 'acked') return;
    target.status = 'failed';
    this.useFallback(env, target.slot, target.half);
  }

  private useFallback(env: OperationEnv, slot: number, half: Copy['half']): void {
    const target = this.placement.useFallback(env, slot, half);
    if (target !== undefined) this.sendState(env, target);
  }

  /** Silence is not refusal: the write may have been done. Its owner gets a hint, and its answer is taken if it comes. */
  private giveUpOn(env: OperationEnv, isLost: (node: string, sentMs: number) => boolean): void {
    for (const attempt of this.attempts) {
      if (attempt.status !== 'open' || !isLost(attempt.node, attempt.sentMs)) continue;
      markUnheard(attempt, 'silent');
      env.node(attempt.node).unanswered(attempt.sentMs, env.nowMs);
      this.targetFailed(env, attempt.node);
      this.leadNext(env);
    }
    // One that is given up on may add another, which has just been asked.
    for (const target of this.placement.targets.slice()) {
      if (target.status !== 'open' || this.isLeading(target.node)) continue;
      if (!isLost(target.node, target.sentMs)) continue;
      env.node(target.node).unanswered(target.sentMs, env.nowMs);
      this.targetFailed(env, target.node);
    }
  }

  private isLeading(node: string): boolean {
    return this.attempts.some((attempt) => attempt.node === node && attempt.status === 'open');
  }

  /**
   * How long a node may be silent before another is tried: hedging sooner would make twins routine (rule 14). At half the
   * time there is no longer, or one slow answer among the last would leave no time to go round a node that hangs.
   */
  private silentMs(env: OperationEnv, node: string | undefined): number {
    const { timeoutMs } = this.options.quorum;
    const worst =
      node === undefined ? WRITE_UNKNOWN_MS : env.node(node).writes.quantile(0.999, WRITE_UNKNOWN_MS);
    return Math.min(timeoutMs / 2, Math.max(worst, timeoutMs / 4));
  }

  // ---- the end ----

  private evaluate(env: OperationEnv): void {
    if (this.over) return;
    if (!this.answered && this.minted.state !== undefined) {
      const verdict = writeVerdict(this.options.quorum, this.placement.tally());
      if (verdict.kind === 'met') {
        this.succeed(env);
      } else if (verdict.kind === 'impossible' && !this.mayStillCome()) {
        const { need, got, from } = verdict;
        this.fail(env, { code: 'quorum_unavailable', need, got, from, outcome: this.outcome() });
        return;
      }
    }
    if (this.answered && this.placement.isSettled) this.end(env);
  }

  /** Somebody was silent and could still answer before the deadline. */
  private mayStillCome(): boolean {
    return this.placement.isAnyLate || this.attempts.some(({ status }) => status === 'silent');
  }

  private succeed(env: OperationEnv): void {
    this.answered = true;
    const { generation } = env.ring.topology;
    this.options.done(env, { kind: 'written', context: { ...this.minted.answer, incarnation: generation } });
  }

  private refusedForGood(env: OperationEnv, code: FinalRefusal): void {
    if (this.outcome() === 'none') {
      this.fail(env, { code });
    } else {
      // An attempt before this one may have been done: that it is refused now does not undo it.
      this.fail(env, { ...this.reachable('any'), code: 'quorum_unavailable', outcome: 'unknown' });
    }
  }

  private failUnled(env: OperationEnv): void {
    if (this.attempts.some((attempt) => attempt.why === 'internal')) {
      this.fail(env, { code: 'internal', outcome: 'unknown' });
    } else if (this.outcome() === 'none' && this.attempts.every((attempt) => attempt.why === 'busy')) {
      this.fail(env, { code: 'overloaded', outcome: 'none', retryAfterMs: 1_000 });
    } else {
      this.fail(env, { ...this.reachable('any'), code: 'quorum_unavailable', outcome: this.outcome() });
    }
  }

  private failAtDeadline(env: OperationEnv): void {
    const outcome = this.outcome();
    if (this.behindMs > 0 && outcome === 'none') {
      this.fail(env, { code: 'stale_replicas', outcome });
      return;
    }
    const code = outcome === 'none' ? 'quorum_unavailable' : 'timeout';
    this.fail(env, { ...this.reachable('any'), code, outcome });
  }

  /** `none` only if every attempt was refused by its lead or never reached one (rule 14). */
  private outcome(): Outcome {
    return this.options.found === undefined && this.attempts.every(isUndone) ? 'none' : 'unknown';
  }

  private reachable(from: Shortfall['from']): Shortfall {
    return shortfall(this.options.quorum, this.placement.tally(), this.attempts.length > 0, from);
  }

  private fail(env: OperationEnv, failure: Failure): void {
    if (!this.answered) {
      this.answered = true;
      this.options.done(env, { kind: 'failed', failure });
    }
    // A copy that exists is still worth completing: the outcome is unknown, and more of it does no harm.
    if (this.minted.state === undefined) this.end(env);
  }

  private end(env: OperationEnv): void {
    if (this.over) return;
    this.over = true;
    env.finished(this);
  }
}

function isFinal(why: RequestFailure): why is FinalRefusal {
  return (
    why === 'too_many_siblings' ||
    why === 'history_full' ||
    why === 'idempotency_mismatch' ||
    why === 'sequence_passed'
  );
}

/** No pod has such a name. */
const NO_NODE = { node: '', dots: [] };

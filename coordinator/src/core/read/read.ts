import { assert } from '@circlet/shared/assert.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { type Failure, overloaded } from '../client.ts';
import type { InStall } from '../cluster/node-view.ts';
import { downAfterOf, type Shortfall } from '../request/quorum.ts';
import type { Operation, OperationEnv, NodeReply, RequestFailure } from '../rpc/operation.ts';
import { OwnerWait } from '../rpc/owner-wait.ts';
import type { ReadOperationResult, ReadOptions } from './contract.ts';
import { Queries } from './queries.ts';
import { planRepair, readRepair } from './read-repair.ts';
import { type Ending, quorumFailure, ReadRules } from './read-rules.ts';
import { Replies } from './replies.ts';

export type { ReadOperationResult } from './contract.ts';

/** How long read repair waits for the remaining replies after the client is answered. */
const REPAIR_WAIT_MS = 1_000;

/**
 * Runs one quorum read (Dynamo, section 4.5). It asks the key's owners for their versions, waits for R replies, and
 * returns the versions that no other supersedes. Then it repairs the owners that are behind.
 *
 *    reading --R authoritative replies--> answered --the others replied, or 1 s passed--> repair --> over
 *          \--R cannot be met--> query every node that may hold the key --> answered, perhaps with a failure
 *
 * {@link Queries} chooses the nodes, {@link Replies} counts and merges what they send, {@link ReadRules} says what the
 * client may be told, and {@link OwnerWait} waits for absent owners.
 */
export class ReadOperation implements Operation {
  readonly id: number;
  readonly tracedFor: number | undefined;
  readonly allowance: number | undefined;
  /** It only moves forward. The client gets its one result when it leaves `reading`. */
  private phase: 'reading' | 'answered' | 'over' = 'reading';
  private readonly options: ReadOptions;
  private readonly replies = new Replies();
  private readonly queries: Queries;
  private readonly rules: ReadRules;
  private readonly wait: OwnerWait;

  constructor(options: ReadOptions) {
    this.id = options.id;
    this.tracedFor = options.tracedFor;
    this.allowance = options.allowance;
    this.options = options;
    this.queries = new Queries(this, options, this.replies);
    this.rules = new ReadRules(options, this.replies);
    this.wait = new OwnerWait(this, options.deadlineMs, downAfterOf(options.quorum));
  }

  // ---- the read, step by step ----

  /** 1. Ask R owners: one for its versions, and the others for a digest of theirs. */
  begin(env: OperationEnv): void {
    this.rules.applyTo(env.ring);
    this.wait.reset(env);
    this.queries.begin(env, this.rules.quorum);
    this.evaluate(env);
  }

  /** 2. Collect the replies. If they differ, ask the remaining owners too. */
  onReply(env: OperationEnv, node: string, _requestId: number, reply: NodeReply): void {
    const contact = this.replies.contactOf(node);
    if (reply.kind === 'oversize') this.onOversize(env, reply.bytes);
    if (contact === undefined || reply.kind !== 'readReply') return;
    this.replies.recordReply(contact, reply);
    if (!this.replies.isUnanimous) this.queries.querySpares(env, 'digest');
    this.evaluate(env);
  }

  private evaluate(env: OperationEnv): void {
    if (this.phase === 'over') return;
    this.queries.fetchDiffering(env);
    if (this.phase === 'reading') this.decide(env);
    else if (!this.replies.isRepairAwaited) this.repair(env);
  }

  /** 3. Once R replicas have replied, merge their versions. Concurrent ones remain, as siblings. */
  private decide(env: OperationEnv): void {
    const { replies, queries, rules, wait } = this;
    const tally = replies.tally();
    const verdict = rules.verdict(tally);
    if (verdict.kind === 'pending') return;
    // A silent owner may have the latest write, so the read does without it only once it is down (rule 44).
    if (rules.lacksOwners(verdict, tally) && wait.untilDown(env, replies.silentOwners, this.inStall)) {
      queries.recallOwners(env);
    } else if (verdict.kind === 'impossible') {
      this.onTooFewOwners(env, verdict);
    } else if (!queries.isReporterAwaited) {
      const state = replies.merged();
      if (replies.lacksIntactCopy(state) && queries.searchIntactCopy(env) === 'pending') return;
      if (rules.isStale(state, env.ring)) this.onStale(env);
      else if (rules.hasValue(state)) this.answer(env, state);
      else this.onNoValue(env, state);
    }
  }

  /** 4. Answer with those versions, and with the context that a write needs to replace them. */
  private answer(env: OperationEnv, state: KeyState, isDegraded = false): void {
    this.respond(env, { kind: 'read', read: this.rules.resultOf(state, env.ring), isDegraded });
  }

  private respond(env: OperationEnv, result: ReadOperationResult): void {
    assert(this.phase === 'reading', 'a read has one result');
    this.phase = 'answered';
    this.options.done(env, result);
    // A failed read repairs too: it may have failed because of the very row that the other replies can repair.
    if (this.replies.isRepairAwaited && env.nowMs < this.options.deadlineMs) {
      env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + REPAIR_WAIT_MS));
    } else {
      this.repair(env);
    }
  }

  /** 5. Send the merged versions to the owners that lack some. */
  private repair(env: OperationEnv): void {
    readRepair(env, this, this.options, this.replies);
    this.end(env);
  }

  private end(env: OperationEnv): void {
    if (this.phase === 'over') return;
    this.phase = 'over';
    env.finish(this);
  }

  // ---- a replica refuses or is silent: another takes its place ----

  onFailure(env: OperationEnv, node: string, _requestId: number, failure: RequestFailure): void {
    const contact = this.replies.contactOf(node);
    if (contact === undefined) return;
    this.replies.recordFailure(contact, failure);
    if (failure === 'unreachable') env.count('read_unreachable');
    if (this.phase === 'reading') this.queries.replace(env);
    this.evaluate(env);
  }

  onTimer(env: OperationEnv): void {
    if (this.phase === 'over') return;
    if (this.phase === 'answered') {
      this.repair(env);
    } else if (env.nowMs >= this.options.deadlineMs) {
      this.conclude(env, this.rules.endingAtDeadline(this.areOwnersDown(env)));
    } else if (this.wait.end(env) === 'returned') {
      env.abandonRequests(this);
      this.restart(env);
    } else {
      this.queries.routeAroundSlow(env);
      this.evaluate(env);
    }
  }

  onNodeGone(env: OperationEnv, node: string): void {
    const contact = this.replies.contactOf(node);
    if (this.phase === 'over' || contact === undefined) return;
    this.queries.onGone(env, contact);
    this.evaluate(env);
  }

  restart(env: OperationEnv): void {
    if (this.phase !== 'reading') {
      this.end(env);
      return;
    }
    this.replies.forget();
    this.begin(env);
  }

  private onOversize(env: OperationEnv, bytes: number): void {
    if (this.phase === 'over') return;
    this.phase = 'answered';
    this.options.onOversize?.(bytes);
    this.end(env);
  }

  // ---- the replies do not settle the read: it searches further before it says so ----

  /** "Not found" needs R owners, and no hint holder may have a write for them (rule 7). */
  private onNoValue(env: OperationEnv, state: KeyState): void {
    // The client does not wait for the spares, but read repair spreads a write that only they have.
    this.queries.querySpares(env, 'digest');
    const { quorum } = this.rules;
    const { owners } = this.replies.tally();
    if (owners < quorum.r) this.onTooFewOwners(env, { need: quorum.r, got: owners, from: 'owners' });
    else if (this.queries.searchHints(env) === 'done') this.answer(env, state);
  }

  private onStale(env: OperationEnv): void {
    if (this.queries.searchAll(env) === 'done') this.waitOrFail(env, { code: 'stale_replicas' });
  }

  private onTooFewOwners(env: OperationEnv, shortfall: Shortfall): void {
    if (this.queries.searchAll(env) === 'pending') return;
    const failure = quorumFailure('quorum_unavailable', shortfall);
    const ending = this.rules.endingWithoutOwners(failure, this.areOwnersDown(env));
    if (ending === undefined) this.waitOrFail(env, failure);
    else this.conclude(env, ending);
  }

  /** Fails the read, unless an owner that reconnects or a late reply could still make it succeed. */
  private waitOrFail(env: OperationEnv, failure: Failure): void {
    if (this.wait.beforeFailing(env, this.replies.owners)) return;
    if (!this.rules.couldLateReplyHelp) this.conclude(env, failure);
  }

  private conclude(env: OperationEnv, ending: Ending): void {
    if (ending === 'met' || ending === 'degraded') {
      this.answer(env, this.replies.merged(), ending === 'degraded');
      return;
    }
    const isOverload = this.replies.isShed && ending.code === 'quorum_unavailable';
    this.respond(env, { kind: 'failed', failure: isOverload ? overloaded(undefined) : ending });
  }

  /** Whether each owner has answered or is down. A read without any reply cannot tell. */
  private areOwnersDown(env: OperationEnv): boolean {
    return this.replies.hasAny && this.wait.areDown(env, this.replies.silentOwners, this.inStall);
  }

  /** The owners may have come back during a stall that began after the other replies. With no reply, the read only fails. */
  private get inStall(): InStall {
    return this.replies.hasAny ? 'wait' : 'give_up';
  }

  // ---- what is known about the read ----

  /** The size of the largest state that a replica has sent. */
  get stateBytes(): number {
    return this.replies.stateBytes;
  }

  /** Whether some usable owner has not been queried. */
  get hasSpares(): boolean {
    return this.queries.hasSpares;
  }

  repairTargets(env: OperationEnv): readonly string[] {
    return planRepair(env, this.options, this.replies)?.to.map(({ node }) => node) ?? [];
  }

  /** Reads have no side effects, so there is nothing to record. */
  markPossiblyDone(): void {}
}

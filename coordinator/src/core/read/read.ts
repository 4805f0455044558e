import { type Context, contextOf, isAtLeast } from '@circlet/shared/causality/context.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { type KeyState, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { type Failure, overloaded, type Quorum, type Reading } from '../client.ts';
import type { OperationEnv, Operation, Reply, RequestFailure } from '../rpc/operation.ts';
import { readVerdict, type Shortfall } from '../request/quorum.ts';
import { readRepair, repairOf } from './read-repair.ts';
import { type Contact, Replies, settle } from './replies.ts';
import { quickest } from '../cluster/snitch.ts';

/**
 * One read (Dynamo, SOSP'07 section 4.5): the whole state from one owner, digests from the others; answer as soon as R of
 * them agree or merge; then repair every owner that turned out to be behind.
 *
 *     asking --R vouch--> answered --the others replied, or a second passed--> repaired
 *        |  \--cannot be met--> asking everybody who might know --> answered | failed
 *        \--silent for a quarter of the time--> another one is asked, and the answer counts if it comes
 *
 * Silence is not refusal. Nobody is waited for who was silent when there is something to answer; but "no" is said at the
 * deadline as long as somebody who was silent could still make it a yes, and at once when nobody could.
 */
export type ReadResult =
  | {
      readonly kind: 'read';
      readonly reading: Reading;
      /** Fewer than R answered, and it was a default that gave way. */
      readonly gaveWay: boolean;
    }
  | { readonly kind: 'failed'; readonly failure: Failure };

export interface ReadOptions {
  readonly id: number;
  readonly key: FullKey;
  readonly quorum: Quorum;
  /** See `GetRequest`. */
  readonly atMs: number;
  readonly atLeast: Context | undefined;
  readonly deadlineMs: number;
  /** The coordinator's own, with a short timeout of its own choice: giving up on a pod says nothing about it to clients. */
  readonly isOwn?: boolean | undefined;
  readonly tracedFor?: number | undefined;
  readonly allowance?: number | undefined;
  readonly done: (env: OperationEnv, result: ReadResult) => void;
  /** A replica has a row of so many bytes, beyond the allowance. The operation is over, whether or not `done` was called. */
  readonly outgrown?: (bytes: number) => void;
}

/** How long after the answer the other replies are waited for, to compare and repair. */
const REPAIR_WAIT_MS = 1_000;
/** Before there are samples: a local replica answers in well under this. */
const HEDGE_UNKNOWN_MS = 20;
const HEDGE_MIN_MS = 4;
/** How long a holder of hints may delay "not found". */
const HOLDER_WAIT_MS = 100;

const NO_NODE: readonly string[] = [];

export class ReadOperation implements Operation {
  readonly id: number;
  readonly tracedFor: number | undefined;
  readonly allowance: number | undefined;
  /** Of the largest state that a replica has sent. */
  stateBytes = 0;
  private readonly options: ReadOptions;
  private readonly replies = new Replies();
  private fallbacks: readonly string[] = [];
  /** Nodes of slots that move. They are not read, but one may hold a hint from before it came to be one. */
  private seconds: readonly (string | undefined)[] = [];
  private readonly owedBy = new Set<string>();
  private hedged = false;
  /** A replica refused it for overload. */
  private isShed = false;
  /** Everybody who might know was asked; since when. */
  private escalatedMs: number | undefined;
  /** When one last answered that had been given up on. */
  private cameBackMs: number | undefined;
  private answeredMs: number | undefined;
  private over = false;

  constructor(options: ReadOptions) {
    this.id = options.id;
    this.tracedFor = options.tracedFor;
    this.allowance = options.allowance;
    this.options = options;
  }

  begin(env: OperationEnv): void {
    const vnode = vnodeOf(positionOf(this.options.key), env.ring.vnodes);
    const { owners, lead, transitionReplicas, fallbacks } = env.preferences(vnode);
    this.replies.owners = owners;
    this.fallbacks = fallbacks;
    this.seconds = transitionReplicas;
    const usable = owners.filter((name) => env.node(name).isUsable(env.nowMs));
    const best = quickest(env, usable, lead, 'reads');
    for (const name of usable) this.ask(env, name, name === best ? 'state' : 'digest');
    for (let missing = owners.length - usable.length; missing > 0; missing--) this.useFallback(env);
    const hedgeMs =
      best === undefined ? HEDGE_UNKNOWN_MS : env.node(best).reads.quantile(0.95, HEDGE_UNKNOWN_MS);
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + Math.max(HEDGE_MIN_MS, hedgeMs)));
    this.evaluate(env);
  }

  restart(env: OperationEnv): void {
    if (this.answeredMs !== undefined) {
      this.end(env);
      return;
    }
    this.replies.contacts = [];
    this.owedBy.clear();
    this.escalatedMs = undefined;
    this.cameBackMs = undefined;
    this.begin(env);
  }

  replied(env: OperationEnv, node: string, requestId: number, reply: Reply): void {
    const contact = this.replies.of(node);
    if (reply.kind === 'oversize') this.outgrown(env, reply.bytes);
    if (contact === undefined || reply.kind !== 'readReply') return;
    // Parts are about as large as each other.
    this.stateBytes = Math.max(this.stateBytes, reply.state.length * reply.parts);
    if (!this.replies.isWhole(contact, requestId, reply)) return;
    if (settle(contact) === 'late') this.cameBackMs = env.nowMs;
    this.replies.heard(contact, reply);
    for (const holder of reply.hintHolders) this.owedBy.add(holder);
    this.evaluate(env);
  }

  private outgrown(env: OperationEnv, bytes: number): void {
    if (this.over) return;
    this.answeredMs ??= env.nowMs;
    this.options.outgrown?.(bytes);
    this.end(env);
  }

  onFailure(env: OperationEnv, node: string, _requestId: number, why: RequestFailure): void {
    const contact = this.replies.of(node);
    if (contact === undefined) return;
    settle(contact);
    contact.failed = true;
    if (why === 'busy') this.isShed = true;
    if (why === 'unreachable') env.count('read_unreachable');
    if (this.answeredMs === undefined) this.useFallback(env);
    this.evaluate(env);
  }

  /** A read that was done changes nothing. */
  mayBeDone(): void {}

  repairs(env: OperationEnv): readonly string[] {
    return repairOf(env, this.options, this.replies)?.to.map(({ node }) => node) ?? [];
  }

  check(env: OperationEnv): void {
    if (this.over) return;
    const { deadlineMs } = this.options;
    if (this.answeredMs !== undefined) {
      this.repair(env);
      return;
    }
    if (env.nowMs >= deadlineMs) {
      this.conclude(env);
      return;
    }
    this.hedge(env);
    for (const contact of this.replies.contacts)
      if (env.nowMs >= contact.askedMs + this.silentMs) this.giveUpOn(env, contact);
    env.wake(this, Math.min(deadlineMs, this.nextMs(env.nowMs)));
    this.evaluate(env);
  }

  gone(env: OperationEnv, node: string): void {
    const contact = this.replies.of(node);
    if (this.over || contact === undefined) return;
    this.giveUpOn(env, contact);
    // It died with what it was asked: nobody waits for that, though it would count.
    contact.late = 0;
    this.evaluate(env);
  }

  // ---- asking ----

  private ask(env: OperationEnv, name: string, want: 'digest' | 'state'): void {
    this.replies.asked(name, want, env.nowMs);
    env.ask(this, name, { kind: 'read', key: this.options.key, want }, this.options.deadlineMs);
  }

  /** One more fallback in place of an owner that cannot be asked: it may hold what the owner missed. */
  private useFallback(env: OperationEnv): void {
    if (!this.options.quorum.sloppy) return;
    const next = this.fallbacks.find(
      (name) => this.replies.of(name) === undefined && env.node(name).isUsable(env.nowMs),
    );
    if (next !== undefined) this.ask(env, next, 'state');
  }

  /** The replica with the whole state is slow: ask another one for it too. */
  private hedge(env: OperationEnv): void {
    if (this.hedged || this.replies.knownDigests().size > 0) return;
    const other = this.replies.contacts.find(
      ({ isOwner, wants, failed, reply }) =>
        isOwner && wants === 'digest' && !failed && (reply === undefined || reply.what === 'digest'),
    );
    if (other === undefined || !env.mayHedge()) return;
    this.hedged = true;
    env.count('read_hedged');
    this.ask(env, other.node, 'state');
  }

  private get silentMs(): number {
    return this.options.quorum.timeoutMs / 4;
  }

  /** When to look next at who is silent, or has been waited for long enough. */
  private nextMs(nowMs: number): number {
    let nextMs = nowMs + this.silentMs;
    const sooner = (ms: number) => {
      if (ms > nowMs && ms < nextMs) nextMs = ms;
    };
    for (const { open, askedMs } of this.replies.contacts) if (open > 0) sooner(askedMs + this.silentMs);
    if (this.escalatedMs !== undefined) sooner(this.escalatedMs + HOLDER_WAIT_MS);
    if (this.cameBackMs !== undefined) sooner(this.cameBackMs + this.silentMs);
    return nextMs;
  }

  /** A node that hangs for a quarter of the time there is counts as gone; its answer is still taken if it comes. */
  private giveUpOn(env: OperationEnv, contact: Contact): void {
    if (contact.open === 0) return;
    contact.failed = true;
    contact.late += contact.open;
    contact.open = 0;
    if (this.options.isOwn !== true) env.node(contact.node).unanswered(contact.askedMs, env.nowMs);
    env.count('read_unanswered');
    this.useFallback(env);
    this.askAgain(env, contact);
  }

  /** It was heard since it was asked: not it but a frame was lost, or it is slow. Once, and not more often than hedges are. */
  private askAgain(env: OperationEnv, contact: Contact): void {
    const { node, askedMs, wants } = contact;
    const view = env.node(node);
    if (contact.askedAgain || view.heardMs <= askedMs || !view.isUsable(env.nowMs) || !env.mayHedge()) return;
    contact.askedAgain = true;
    // Whichever of the two answers comes first settles it: nobody waits for the other.
    contact.late = 0;
    this.ask(env, node, wants);
  }

  /** Before saying no: all N owners, and all who hold hints for them, whatever was thought of them. */
  private escalate(env: OperationEnv): void {
    this.escalatedMs = env.nowMs;
    const { sloppy } = this.options.quorum;
    // Offers and pulses tell of hints within a second of a recovery; before that, the first to stand in hold them.
    const likely = this.fallbacks.slice(0, this.replies.owners.length);
    const wanted = sloppy ? [...this.replies.owners, ...this.holders(env), ...likely] : this.replies.owners;
    for (const name of wanted) {
      if (this.replies.of(name) === undefined && env.node(name).isWorthAsking(env.nowMs))
        this.ask(env, name, 'state');
    }
    env.wake(this, Math.min(this.options.deadlineMs, env.nowMs + HOLDER_WAIT_MS));
  }

  /** Members that hold hints for the owners, by the owners' word or their own: others, or owners since. */
  private holders(env: OperationEnv): readonly string[] {
    const owe = (name: string) =>
      env.node(name).pulse?.hintsHeld.some(({ target }) => this.replies.owners.includes(target));
    return [...this.replies.owners, ...this.fallbacks, ...this.seconds].filter(
      (name): name is string => name !== undefined && (this.owedBy.has(name) || owe(name) === true),
    );
  }

  // ---- judging ----

  /** Whether a client finds something: what has expired is a deletion to it. */
  private hasValue(state: KeyState): boolean {
    return liveSiblings(asOf(state, this.options.atMs)).length > 0;
  }

  private evaluate(env: OperationEnv): void {
    if (this.over) return;
    for (const { node } of this.replies.differing()) this.ask(env, node, 'state');
    if (this.answeredMs !== undefined) {
      if (!this.replies.isRepairAwaited) this.repair(env);
      return;
    }
    const verdict = readVerdict(this.options.quorum, this.replies.tally());
    if (verdict.kind === 'met' && this.isFirstOwnerAwaited) return;
    if (verdict.kind === 'met') this.answerIfFit(env);
    else if (verdict.kind === 'impossible') this.giveWay(env, short('quorum_unavailable', verdict));
  }

  private answerIfFit(env: OperationEnv): void {
    const { atLeast, quorum } = this.options;
    const state = this.replies.merged();
    if (atLeast !== undefined && !isAtLeast(state, atLeast) && !this.isForgotten(env, atLeast)) {
      this.orElse(env, () => this.refuse(env, { code: 'stale_replicas' }));
      return;
    }
    if (!this.hasValue(state)) {
      // Nothing there: as many owners must say so, and nobody may be holding a write for them.
      const { owners } = this.replies.tally();
      if (owners < quorum.r) {
        const failure = short('quorum_unavailable', { need: quorum.r, got: owners, from: 'owners' });
        this.orElse(env, () => this.refuse(env, failure));
        return;
      }
      const holders = quorum.sloppy ? this.holders(env) : NO_NODE;
      if (holders.some((name) => this.isUnasked(name))) {
        this.orElse(env, () => this.answer(env, state));
        return;
      }
      if (this.isHolderOpen(env, holders)) return;
    }
    this.answer(env, state);
  }

  /**
   * What a client has seen before the last reap round of the vnode, and no owner knows of, was deleted and is forgotten
   * (protocol.md, rule 9).
   */
  private isForgotten(env: OperationEnv, { epoch }: Context): boolean {
    const cut = env.ring.reapEpochOf(vnodeOf(positionOf(this.options.key), env.ring.vnodes));
    return epoch !== undefined && epoch < cut && this.replies.haveAllOwnersVouched;
  }

  /** R cannot be met. A default R gives way to everything reachable, if that has anything to show (rule 7). */
  private giveWay(env: OperationEnv, failure: Failure): void {
    this.orElse(env, () => {
      const state = this.replies.merged();
      if (!this.isWorthShowing(state)) this.refuse(env, failure);
      else if (!this.mayOthersFollow(env)) this.answer(env, state, true);
    });
  }

  private isNew(state: KeyState): boolean {
    const { atLeast } = this.options;
    return atLeast === undefined || isAtLeast(state, atLeast);
  }

  /** Whether it may be the answer though R was not met. */
  private isWorthShowing(state: KeyState): boolean {
    const arePrimariesMet = this.replies.tally().owners >= this.options.quorum.pr;
    return this.givesWay && arePrimariesMet && this.isNew(state) && this.hasValue(state);
  }

  private get givesWay(): boolean {
    const { sloppy, rIsExplicit } = this.options.quorum;
    return sloppy && !rIsExplicit;
  }

  /**
   * One that was given up on was only slow, and so may be the others: R did not give way to those who hang, so as to be
   * content with the first who comes back. They have as long again.
   */
  private mayOthersFollow(env: OperationEnv): boolean {
    if (this.isFirstOwnerAwaited) return true;
    if (this.cameBackMs === undefined || env.nowMs >= this.cameBackMs + this.silentMs) return false;
    return readVerdict(this.options.quorum, this.replies.tally('late')).kind !== 'impossible';
  }

  /** Fallbacks have what they were given once, which all owners may have replaced since: one of these is waited for, however slow. */
  private get isFirstOwnerAwaited(): boolean {
    const { owners, ownersOpen } = this.replies.tally('late');
    return owners === 0 && ownersOpen > 0;
  }

  /** Says no; but not before the deadline while one that was given up on could make it a yes. */
  private refuse(env: OperationEnv, failure: Failure): void {
    if (!this.mayStillCome()) this.fail(env, failure);
  }

  private mayStillCome(): boolean {
    const { quorum } = this.options;
    const tally = this.replies.tally('late');
    if (tally.ownersOpen + tally.othersOpen === 0) return false;
    if (readVerdict(quorum, tally).kind !== 'impossible') return true;
    return this.givesWay && tally.owners + tally.ownersOpen >= quorum.pr;
  }

  /** The deadline: what has come is all there is. */
  private conclude(env: OperationEnv): void {
    const state = this.replies.merged();
    const isMet = readVerdict(this.options.quorum, this.replies.tally()).kind === 'met';
    const isFound = isMet && this.isNew(state) && this.hasValue(state);
    if (isFound || this.isAbsent(state)) this.answer(env, state);
    else if (this.isWorthShowing(state)) this.answer(env, state, true);
    else this.fail(env, this.tooLate(state));
  }

  /** R owners have said so, and nothing was waited for but whoever may hold a hint. */
  private isAbsent(state: KeyState): boolean {
    const { quorum } = this.options;
    const tally = this.replies.tally();
    return readVerdict(quorum, tally).kind === 'met' && tally.owners >= quorum.r && this.isNew(state);
  }

  /** First asks all who might know; `resort` when they have spoken. */
  private orElse(env: OperationEnv, resort: () => void): void {
    if (this.escalatedMs === undefined) this.escalate(env);
    if (!this.replies.isAnyOpen) resort();
  }

  /** Holders are waited for before "not found", but not for long: one that hangs must not hang the answer. */
  private isHolderOpen(env: OperationEnv, holders: readonly string[]): boolean {
    if (this.escalatedMs === undefined || env.nowMs - this.escalatedMs >= HOLDER_WAIT_MS) return false;
    const counts = ({ isOwner, node }: Contact) => !isOwner || holders.includes(node);
    return this.replies.contacts.some((contact) => counts(contact) && contact.open > 0);
  }

  /** Not yet, or with the other owners: then it is waited for from now on. */
  private isUnasked(name: string): boolean {
    const contact = this.replies.of(name);
    return this.escalatedMs === undefined && (contact === undefined || contact.open > 0);
  }

  // ---- the end ----

  private answer(env: OperationEnv, state: KeyState, gaveWay = false): void {
    this.answeredMs = env.nowMs;
    this.replies.learnSole();
    const epoch = this.replies.shownIn() ?? env.ring.topology.epoch;
    const { generation } = env.ring.topology;
    const context = { ...contextOf(state, this.replies.singleAttempt), epoch, incarnation: generation };
    this.options.done(env, {
      kind: 'read',
      reading: { state, context, atMs: this.options.atMs },
      gaveWay,
    });
    this.repairSoon(env);
  }

  private fail(env: OperationEnv, failure: Failure): void {
    this.answeredMs = env.nowMs;
    const isOverload = this.isShed && failure.code === 'quorum_unavailable';
    this.options.done(env, { kind: 'failed', failure: isOverload ? overloaded(undefined) : failure });
    this.repairSoon(env);
  }

  /** Also after a failure: it may be for want of the very row that those who did answer can repair. */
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
    if (this.over) return;
    this.over = true;
    env.finished(this);
  }

  private tooLate(state: KeyState): Failure {
    const { r, pr, sloppy } = this.options.quorum;
    const { owners, others } = this.replies.tally();
    const got = owners + (sloppy ? others : 0);
    if (got < r) return short('timeout', { need: r, got, from: sloppy ? 'any' : 'owners' });
    if (owners >= pr && !this.isNew(state)) return { code: 'stale_replicas' };
    // Enough answered, of whom too few are owners: for PR, or to say that nothing is there.
    return short('timeout', { need: owners < pr ? pr : r, got: owners, from: 'owners' });
  }
}

/** A read changes nothing, so there is no outcome. */
function short(code: 'quorum_unavailable' | 'timeout', { need, got, from }: Shortfall): Failure {
  return { code, need, got, from, outcome: undefined };
}

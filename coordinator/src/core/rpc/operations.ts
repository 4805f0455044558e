import { must } from '@circlet/shared/assert.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { type OperationReport, accountOf, type Asked, type OperationEvent, type Subject } from './report.ts';
import { LargeKeys } from './admission.ts';
import type { OperationEnv, Operation, OutgoingRequest, Reply, RequestFailure } from './operation.ts';
import { HedgeBudget } from '../read/hedge-budget.ts';
import { InFlight } from './in-flight.ts';
import type { Membership } from '../cluster/cluster-state.ts';
import type { NodeView } from '../cluster/node-view.ts';
import type { Step } from '../step.ts';

/** A question that was asked and not answered. */
interface Outstanding extends Asked {
  readonly operation: Operation;
  /** The id that its operation knows it by: its own, or that of the lost question whose place it takes. */
  readonly knownAs: number;
  /** It was refused for a clock or boot that we had wrong, and asked again with the right one. */
  readonly again: boolean;
  /** Whose first part of an answer has come. */
  life: string | undefined;
  /** The lead has said that the row is heavy (`protocol/allowance.ts`). */
  isHeavy: boolean;
}

interface UnderWay {
  readonly id: number;
  readonly operation: Operation;
  readonly finished: (() => void) | undefined;
  readonly beganMs: number;
  /** All that it has asked so far. */
  readonly asked: Asked[];
  /** When it wants to be looked at. */
  wakeMs: number;
}

/** The reads and writes under way, and what they have asked of storage pods: each answer finds its way back. */
export class Operations implements OperationEnv {
  readonly digestKey: SipKey;
  readonly siblingsMax: number;
  readonly hedges = new HedgeBudget();
  readonly largeKeys = new LargeKeys();
  private readonly step: Step;
  private readonly membership: Membership;
  private readonly underWay = new InFlight<UnderWay>();
  private readonly outstanding = new InFlight<Outstanding>();
  /** When the host will wake us for an operation. */
  private alarmMs = Number.POSITIVE_INFINITY;

  constructor(step: Step, membership: Membership, digestKey: SipKey, siblingsMax: number) {
    this.step = step;
    this.membership = membership;
    this.digestKey = digestKey;
    this.siblingsMax = siblingsMax;
  }

  /** `finished` is called when it is over, which may be long after its client was answered. */
  begin(operation: Operation, finished?: () => void): void {
    this.underWay.set({
      id: operation.id,
      operation,
      finished,
      beganMs: this.nowMs,
      asked: [],
      wakeMs: Number.POSITIVE_INFINITY,
    });
    operation.begin(this);
  }

  /** Under a new topology: what was asked under the one before is over. */
  restart(): void {
    this.outstanding.clear();
    // One that begins because another ended has the new topology already.
    for (const { operation } of this.underWay.values()) {
      if (operation.tracedFor !== undefined)
        this.tell(operation, { step: 'restarted', operation: operation.id, epoch: this.ring.topology.epoch });
      operation.restart(this);
    }
  }

  /** How it came about so far. */
  account(operation: Operation, subject: Subject): OperationReport {
    const { beganMs = this.nowMs, asked = [] } = this.underWay.get(operation.id) ?? {};
    return accountOf(this, subject, beganMs, asked, operation.repairTargets?.(this) ?? []);
  }

  /** A step of an operation that is traced. */
  tell({ tracedFor }: Operation, step: Told): void {
    if (tracedFor !== undefined) this.step.respond(tracedFor, { kind: 'step', ...step });
  }

  // ---- the desk ----

  get nowMs(): number {
    return this.step.nowMs;
  }

  get ring(): Ring {
    return must(this.membership.ring, 'operations begin when there is a topology');
  }

  get awaitsMembers(): boolean {
    return this.membership.awaitsMembers;
  }

  preferences(vnode: number): PreferenceList {
    return this.membership.preferences(vnode);
  }

  node(name: string): NodeView {
    return this.membership.node(name);
  }

  sendRequest(operation: Operation, node: string, question: OutgoingRequest, deadlineMs: number): number {
    return this.send(operation, node, question, deadlineMs, false);
  }

  wake(operation: Operation, atMs: number): void {
    const entry = this.underWay.get(operation.id);
    if (entry === undefined) return;
    entry.wakeMs = atMs;
    this.alarm(atMs);
  }

  finish(operation: Operation): void {
    const entry = this.underWay.get(operation.id);
    if (entry === undefined) return;
    this.underWay.delete(operation.id);
    if (operation.tracedFor !== undefined) this.tell(operation, { step: 'over', operation: operation.id });
    entry.finished?.();
  }

  mayHedge(): boolean {
    return this.hedges.spend();
  }

  count(event: string): void {
    this.step.log('debug', event);
  }

  // ---- questions and answers ----

  /** With the id given, the question is asked once more under the same one: the operation need not know. */
  private send(
    operation: Operation,
    node: string,
    question: OutgoingRequest,
    deadlineMs: number,
    again: boolean,
    id = this.step.nextId(),
    knownAs = id,
  ): number {
    const view = this.node(node);
    const sentMs = this.nowMs;
    const asked = {
      id,
      operation,
      node,
      question,
      deadlineMs,
      sentMs,
      again,
      knownAs,
      life: undefined,
      isHeavy: false,
      heardMs: undefined,
      outcome: undefined,
    };
    this.outstanding.set(asked);
    this.underWay.get(operation.id)?.asked.push(asked);
    if (operation.tracedFor !== undefined)
      this.tell(operation, { step: 'asked', operation: operation.id, asked });
    if (question.kind === 'read' && operation.allowance !== undefined)
      this.step.send(view.address, { kind: 'allowance', readId: id, bytes: operation.allowance });
    this.step.send(view.address, { ...question, id, deadlineMs: view.inItsClock(deadlineMs) });
    return id;
  }

  replied(from: FrameHeader, message: Reply): void {
    const asked = this.outstanding.get(message.id);
    // Only the node that was asked can answer: two pods with one request id must not count as two replicas.
    if (asked === undefined || asked.node !== from.name) return;
    if (asked.question.kind === 'lead') {
      const { key } = asked.question;
      if (message.kind === 'oversize') {
        asked.isHeavy = true;
        this.largeKeys.learn(key, message.bytes);
        return;
      }
      if (!asked.isHeavy && this.largeKeys.isHeavy(key)) this.largeKeys.forget(key);
    }
    const hasParts = message.kind === 'leadReply' || message.kind === 'readReply';
    if (hasParts && message.parts > 1) {
      // A copy of the request may have met two lives of the node: their parts are parts of two states.
      if (message.part === 0) asked.life = from.boot;
      else if (asked.life !== from.boot) return;
    }
    const isLast = !hasParts || message.part === message.parts - 1;
    if (isLast) this.over(asked, message);
    const view = this.node(from.name);
    const { kind } = asked.question;
    if (kind !== 'list') (kind === 'read' ? view.reads : view.writes).add(this.nowMs - asked.sentMs);
    asked.operation.onReply(this, from.name, asked.knownAs, message);
  }

  refused(from: FrameHeader, { id, reason, monoMs }: MessageOf<'refused'>): void {
    const asked = this.outstanding.get(id);
    if (asked === undefined || asked.node !== from.name) return;
    this.over(asked, reason);
    this.step.log('debug', 'request_refused', { reason, from: from.name });
    // Whatever comes of asking again: the life that was meant may have done it before it ended.
    if (reason === 'wrong_boot') asked.operation.markPossiblyDone(asked.knownAs);
    const isOurView = reason === 'wrong_boot' || reason === 'expired';
    if (isOurView && !asked.again && this.nowMs < asked.deadlineMs) {
      // Its clock or its life is not what we thought; its answer says what they are (protocol.md, rule 15).
      if (this.node(from.name).clock.add(asked.sentMs, monoMs, this.nowMs))
        this.step.log('alarm', 'clock_jump', { node: from.name });
      this.send(asked.operation, asked.node, asked.question, asked.deadlineMs, true, id, asked.knownAs);
      return;
    }
    if (reason === 'wrong_epoch' && from.epoch < this.ring.topology.epoch && !asked.again) {
      // Epochs follow each other without anybody's doing, and some hear of one later: it does now, and then of this.
      this.membership.tell(from);
      this.send(asked.operation, asked.node, asked.question, asked.deadlineMs, true, id, asked.knownAs);
      return;
    }
    asked.operation.onFailure(this, from.name, asked.knownAs, reason);
  }

  /** A lead knows a higher sequence number of the writer. */
  passed(from: FrameHeader, id: number): void {
    const asked = this.outstanding.get(id);
    if (asked === undefined || asked.node !== from.name) return;
    this.over(asked, 'sequence_passed');
    asked.operation.onFailure(this, from.name, id, 'sequence_passed');
  }

  /** The bus knows nobody who would take what was sent to this node. */
  undelivered(node: string, ids: readonly number[]): void {
    const view = this.node(node);
    const isNews = !view.isMissing;
    view.undelivered();
    for (const id of ids) {
      const asked = this.outstanding.get(id);
      if (asked === undefined) continue;
      this.over(asked, 'unreachable');
      asked.operation.onFailure(this, node, asked.knownAs, 'unreachable');
    }
    if (isNews) this.gone(node);
  }

  /**
   * Frames to and from this pod, or all pods, were lost with a stalled NATS server. Reads and merges can be done twice, so those
   * that are still open are sent again. A lead cannot (rule 14): its write goes on to the next one when it has waited long enough.
   */
  askAgain(name: string | undefined): void {
    for (const { id, knownAs, operation, node, question, deadlineMs } of this.outstanding.values()) {
      if (node !== (name ?? node) || (question.kind !== 'read' && question.kind !== 'merge')) continue;
      if (this.nowMs >= deadlineMs || this.underWay.get(operation.id) === undefined) continue;
      this.count('request_repeated');
      // Under a new id: if the first answer comes after all, its parts must not mix with those of the second (rule 3).
      this.outstanding.delete(id);
      this.send(operation, node, question, deadlineMs, false, this.step.nextId(), knownAs);
    }
  }

  private over(asked: Outstanding, outcome: Reply | RequestFailure): void {
    this.outstanding.delete(asked.id);
    asked.heardMs = this.nowMs;
    asked.outcome = outcome;
    const { operation } = asked;
    if (operation.tracedFor !== undefined)
      this.tell(operation, { step: 'heard', operation: operation.id, asked });
  }

  /** What was sent while it lived must not wait for its silence to become long: that is a second and more. */
  private gone(node: string): void {
    const waiting = new Set<Operation>();
    for (const asked of this.outstanding.values()) if (asked.node === node) waiting.add(asked.operation);
    for (const operation of waiting) operation.onNodeGone(this, node);
  }

  /** Questions that nobody will answer any more: their operation is over and their deadline has passed. */
  forgetUnanswered(): void {
    for (const { id, deadlineMs, operation } of this.outstanding.values()) {
      const keptMs = operation.tracedFor === undefined ? FORGET_AFTER_MS : TRACED_LATE_MS;
      if (deadlineMs + keptMs < this.nowMs) this.outstanding.delete(id);
    }
  }

  // ---- time ----

  /**
   * One timer stands for all operations. Most are answered long before they would be woken; with a timer each, thousands
   * that nobody needs any more would be kept, and each would wake the pod.
   */
  private alarm(atMs: number): void {
    if (atMs >= this.alarmMs) return;
    this.alarmMs = atMs;
    this.step.wake(Math.max(0, atMs - this.nowMs), { kind: 'operations', atMs });
  }

  /** The alarm for this moment. */
  check(atMs: number): void {
    // An earlier one was set after it.
    if (atMs !== this.alarmMs) return;
    this.alarmMs = Number.POSITIVE_INFINITY;
    const due: UnderWay[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const entry of this.underWay.values()) {
      if (entry.wakeMs <= atMs) due.push(entry);
      else nextMs = Math.min(nextMs, entry.wakeMs);
    }
    this.alarm(nextMs);
    for (const entry of due) {
      entry.wakeMs = Number.POSITIVE_INFINITY;
      entry.operation.onTimer(this);
    }
  }
}

const FORGET_AFTER_MS = 1_000;
/** A trace waits so long for an answer: it tells who is slow from who is gone. */
export const TRACED_LATE_MS = 10_000;

type WithoutKind<S> = S extends OperationEvent ? Omit<S, 'kind'> : never;
type Told = WithoutKind<OperationEvent>;

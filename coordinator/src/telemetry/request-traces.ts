import { addEvent, begin, beginLinked, carried, nameOf, type Span } from '@circlet/otel/traces/span.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import type { HostObserver } from '@circlet/shared/host/observer.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { type Attributes, SpanKind } from '@opentelemetry/api';
import {
  type OperationReport,
  type Asked,
  inWord,
  type Settled,
  type OperationEvent,
} from '../core/rpc/report.ts';
import { InFlight } from '../core/rpc/in-flight.ts';
import { TRACED_LATE_MS } from '../core/rpc/operations.ts';

/**
 * Makes spans of the steps that the machine tells of a request:
 *
 *     PUT /v1/kv/{bucket}/{key}          of the HTTP server, in `http/server-spans.ts`
 *       write                            until all copies and hints are placed; an event marks when the client could be answered
 *         lead storage-1                 one for each question, in the frame of which its span travels on
 *         merge storage-2
 *     read repair                        a trace of its own, linked to the read that found what was missing
 */
export class RequestTraces implements HostObserver<unknown, unknown> {
  readonly isInterested = false;
  private readonly tracer: Tracer;
  private readonly requests = new InFlight<Traced>();
  /** The question that is about to be sent: the machine tells of each right before it sends it. */
  private leaving: Call | undefined;
  /** Of questions without an answer when their request was over: it may come yet, and tells who is slow from who is gone. */
  private readonly late = new InFlight<Call>();

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  follow(request: number, parent: Span): void {
    this.requests.set({ id: request, parent, operations: new Map(), isAnswered: false });
  }

  /** The client has its answer; what is still under way is told on. */
  answered(request: number): void {
    const traced = this.requests.get(request);
    if (traced === undefined) return;
    traced.isAnswered = true;
    this.forgetIfOver(request, traced);
  }

  told(request: number, step: OperationEvent): void {
    if (step.step === 'heard' && this.heard(this.late, step.asked, true)) return;
    const traced = this.requests.get(request);
    if (traced === undefined) return;
    if (step.step === 'begun') {
      traced.operations.set(step.operation, this.begun(traced.parent, step.account));
      return;
    }
    const operation = traced.operations.get(step.operation);
    if (operation === undefined) return;
    switch (step.step) {
      case 'asked':
        this.asked(operation, step.asked);
        break;
      case 'heard':
        this.heard(operation.calls, step.asked, operation.isMet);
        break;
      case 'settled':
        operation.isMet = true;
        settle(operation.span, step.as);
        break;
      case 'restarted':
        addEvent(operation.span, 'topology changed', { 'circlet.epoch': step.epoch });
        break;
      case 'over':
        this.waitFor(operation.calls);
        this.end(operation);
        traced.operations.delete(step.operation);
        this.forgetIfOver(request, traced);
        break;
    }
  }

  /** The machine was discarded: nothing more is told of anything. */
  discarded(): void {
    for (const { operations } of this.requests.values())
      for (const operation of operations.values()) this.end(operation);
    for (const call of this.late.values()) this.endUnanswered(call);
    this.late.clear();
    this.requests.clear();
    this.leaving = undefined;
  }

  private waitFor(calls: Map<number, Call>): void {
    for (const [id, call] of calls) {
      this.late.set(call);
      call.timer = setTimeout(() => this.giveUp(id), TRACED_LATE_MS).unref();
    }
    calls.clear();
  }

  private giveUp(id: number): void {
    const call = this.late.get(id);
    this.late.delete(id);
    if (call !== undefined) this.endUnanswered(call);
  }

  traceFor(message: Message): MessageOf<'traced'> | undefined {
    const { leaving } = this;
    if (leaving === undefined || !('id' in message) || message.id !== leaving.id) return undefined;
    this.leaving = undefined;
    return { kind: 'traced', ...carried(leaving.span) };
  }

  /** Storage pods trace nothing that they send to coordinators. */
  onTraced(): void {}

  onCommit(): void {}

  private begun(parent: Span, account: OperationReport): Operation {
    return {
      span: begin(account.does, SpanKind.INTERNAL, parent, ofQuorum(account)),
      account,
      calls: new Map(),
      attempts: new Map(),
      isMet: false,
      repair: undefined,
    };
  }

  private asked(operation: Operation, asked: Asked): void {
    const { question, node, id } = asked;
    const isRepair = operation.account.does === 'read' && question.kind === 'merge';
    const parent = isRepair ? repairOf(operation) : operation.span;
    const attempt = (operation.attempts.get(node) ?? 0) + 1;
    operation.attempts.set(node, attempt);
    const span = begin(
      nameOf(question.kind, node),
      SpanKind.CLIENT,
      parent,
      ofCall(operation, asked, attempt),
    );
    const call = { id, span, timer: undefined };
    operation.calls.set(id, call);
    this.leaving = call;
  }

  /** Whether the question was among these. */
  private heard(
    calls: Pick<InFlight<Call>, 'get' | 'delete'>,
    { id, outcome }: Asked,
    isLate: boolean,
  ): boolean {
    const call = calls.get(id);
    if (call === undefined || outcome === undefined) return false;
    const { span, timer } = call;
    clearTimeout(timer);
    calls.delete(id);
    span.attributes['circlet.outcome'] = inWord(outcome);
    if (isLate) span.attributes['circlet.late'] = true;
    if (typeof outcome === 'string') span.error = outcome;
    this.tracer.end(span);
    return true;
  }

  private end({ span, calls, repair }: Operation): void {
    for (const call of calls.values()) this.endUnanswered(call);
    if (repair !== undefined) this.tracer.end(repair);
    this.tracer.end(span);
  }

  private endUnanswered({ span, timer }: Call): void {
    clearTimeout(timer);
    span.attributes['circlet.outcome'] = 'none';
    span.error = 'no answer';
    this.tracer.end(span);
  }

  private forgetIfOver(request: number, { isAnswered, operations }: Traced): void {
    if (isAnswered && operations.size === 0) this.requests.delete(request);
  }
}

/** A request of a client whose trace is sampled. */
interface Traced {
  readonly id: number;
  readonly parent: Span;
  readonly operations: Map<number, Operation>;
  isAnswered: boolean;
}

interface Operation {
  readonly span: Span;
  readonly account: OperationReport;
  /** Without an answer yet, by message. */
  readonly calls: Map<number, Call>;
  /** By node. */
  readonly attempts: Map<string, number>;
  /** The client was answered, or could have been. */
  isMet: boolean;
  repair: Span | undefined;
}

/** A question, by the id of its message. */
interface Call {
  readonly id: number;
  readonly span: Span;
  /** Runs when its request is over and its answer has not come. */
  timer: NodeJS.Timeout | undefined;
}

function repairOf(operation: Operation): Span {
  return (operation.repair ??= beginLinked('read repair', SpanKind.INTERNAL, [operation.span], {}));
}

function settle(span: Span, as: Settled): void {
  if (as === 'met') addEvent(span, 'quorum met');
  else if (as === 'gaveWay') addEvent(span, 'answered with fewer');
  else {
    span.attributes['circlet.outcome'] = as;
    // Others are about what its client wanted, and enough replicas said so.
    if (UNMET.has(as)) span.error = 'quorum not met';
  }
}

const UNMET = new Set<Settled>(['quorum_unavailable', 'timeout', 'stale_replicas', 'overloaded', 'internal']);

function ofQuorum({ does, epoch, vnode, replicas, quorum, nodes }: OperationReport): Attributes {
  const isRead = does === 'read';
  const skipped = nodes
    .filter((node) => node.skipped !== undefined)
    .map(({ node, skipped: why }) => `${node} ${why}`);
  return {
    'circlet.epoch': epoch,
    'circlet.vnode': vnode,
    'circlet.quorum.n': replicas,
    'circlet.quorum.r': isRead ? quorum.r : undefined,
    'circlet.quorum.pr': isRead ? quorum.pr : undefined,
    'circlet.quorum.w': isRead ? undefined : quorum.w,
    'circlet.quorum.pw': isRead ? undefined : quorum.pw,
    'circlet.quorum.sloppy': quorum.sloppy,
    'circlet.preference_list': nodes.filter(({ role }) => role !== 'fallback').map(({ node }) => node),
    'circlet.skipped': skipped.length > 0 ? skipped : undefined,
  };
}

function ofCall({ account, isMet }: Operation, asked: Asked, attempt: number): Attributes {
  const { node, question, deadlineMs, sentMs } = asked;
  const isHint = (question.kind === 'lead' || question.kind === 'merge') && question.hintSlots !== 0;
  return {
    'rpc.system.name': 'circlet',
    'rpc.method': question.kind,
    'circlet.node': node,
    'circlet.replica.role': account.nodes.find((each) => each.node === node)?.role ?? 'fallback',
    'circlet.attempt': attempt,
    'circlet.deadline': Math.round(deadlineMs - sentMs) / 1000,
    'circlet.wanted': question.kind === 'read' ? question.want : undefined,
    'circlet.hint': isHint || undefined,
    'circlet.late': isMet || undefined,
  };
}

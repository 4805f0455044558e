import {
  addEvent,
  begin,
  beginLinked,
  CAUSE_TRACE_ID,
  toWireIds,
  type Span,
} from '@circlet/otel/traces/span.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import type { HostObserver } from '@circlet/shared/host/observer.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { SpanKind } from '@opentelemetry/api';
import type { OperationReport, ReportedNode, SentRequest, OperationEvent } from '../core/rpc/report.ts';
import { outcomeName } from '../core/rpc/build-report.ts';
import { InFlight } from '../core/rpc/in-flight.ts';
import { TRACED_LATE_MS } from '../core/rpc/operations.ts';
import { callRecord } from '../core/rpc/trace-buffer.ts';
import {
  callAttributes,
  callName,
  markSkipped,
  markUnanswered,
  operationName,
  quorumAttributes,
  settle,
} from './operation-spans.ts';

/**
 * Turns the machine's operation events into spans:
 *
 *    PUT /v1/kv/{bucket}/{key}          the server span, from `http/server-spans.ts`
 *      write                            until all copies and hints are placed; an event marks when the client could be answered
 *        lead storage-1                 one span per replica request; its id travels in the request's frame
 *        merge storage-2
 *        hint on storage-4 for storage-3     a fallback takes the copy of an unreachable owner
 *    read repair                        a separate trace, linked to the read that found the difference
 */
export class RequestTraces implements HostObserver<unknown, unknown> {
  readonly isInterested = false;
  private readonly tracer: Tracer;
  private readonly requests = new InFlight<TracedRequest>();
  /** The request about to be sent. The machine emits its event immediately before sending it. */
  private nextCall: TracedCall | undefined;
  /**
   * Requests that had no reply when their operation ended. A late reply distinguishes a slow node from a lost
   * one.
   */
  private readonly late = new InFlight<TracedCall>();

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  follow(request: number, parent: Span): void {
    this.requests.set({ id: request, parent, operations: new Map(), isAnswered: false });
  }

  /** Notes that the client has its response. Operations that are still running continue to be traced. */
  onResponse(request: number): void {
    const traced = this.requests.get(request);
    if (traced === undefined) return;
    traced.isAnswered = true;
    this.forgetIfOver(request, traced);
  }

  onEvent(request: number, event: OperationEvent): void {
    if (event.type === 'replied' && this.endCall(this.late, event.sent, true)) return;
    const traced = this.requests.get(request);
    if (traced === undefined) return;
    if (event.type === 'begun') {
      traced.operations.set(event.operation, this.startOperation(traced.parent, event.report));
      return;
    }
    const operation = traced.operations.get(event.operation);
    if (operation === undefined) return;
    switch (event.type) {
      case 'sent':
        this.startCall(operation, event.sent);
        break;
      case 'replied':
        this.endCall(operation.calls, event.sent, operation.isMet);
        break;
      case 'settled':
        operation.isMet = true;
        operation.nodes.push(...event.nodes);
        settle(operation.span, event.result);
        break;
      case 'restarted':
        operation.isReportCurrent = false;
        addEvent(operation.span, 'topology changed', { 'circlet.epoch': event.epoch });
        break;
      case 'over':
        this.waitFor(operation.calls);
        this.end(operation);
        traced.operations.delete(event.operation);
        this.forgetIfOver(request, traced);
        break;
    }
  }

  /** Ends all spans, because the machine was discarded and will emit no more events. */
  discarded(): void {
    for (const { operations } of this.requests.values())
      for (const operation of operations.values()) this.end(operation);
    for (const call of this.late.values()) this.endUnanswered(call);
    this.late.clear();
    this.requests.clear();
    this.nextCall = undefined;
  }

  private waitFor(calls: Map<number, TracedCall>): void {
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
    const { nextCall } = this;
    if (nextCall === undefined || !('id' in message) || message.id !== nextCall.id) return undefined;
    this.nextCall = undefined;
    return { kind: 'traced', ...toWireIds(nextCall.span) };
  }

  /** Storage nodes attach no trace to what they send to coordinators. */
  onTraced(): void {}

  onCommit(): void {}

  private startOperation(parent: Span, report: OperationReport): TracedOperation {
    const span = begin(operationName(report), SpanKind.INTERNAL, parent, quorumAttributes(report));
    this.tracer.onOpen?.(span);
    return {
      span,
      report,
      nodes: [...report.nodes],
      isReportCurrent: true,
      calls: new Map(),
      attempts: new Map(),
      isMet: false,
      repair: undefined,
    };
  }

  private startCall(operation: TracedOperation, sent: SentRequest): void {
    const { request, node, id } = sent;
    const isRepair = operation.report.does === 'read' && request.kind === 'merge';
    const parent = isRepair ? repairSpanOf(operation) : operation.span;
    const attempt = (operation.attempts.get(node) ?? 0) + 1;
    operation.attempts.set(node, attempt);
    const record = callRecord(sent);
    const span = begin(
      callName(record, operation.isReportCurrent ? operation.report : undefined),
      SpanKind.CLIENT,
      parent,
      callAttributes(record, operation.report, attempt, operation.isMet),
    );
    this.tracer.onOpen?.(span);
    const call = { id, span, timer: undefined };
    operation.calls.set(id, call);
    this.nextCall = call;
  }

  /** Ends the span of a request, and returns whether the request was among `calls`. */
  private endCall(
    calls: Pick<InFlight<TracedCall>, 'get' | 'delete'>,
    { id, outcome }: SentRequest,
    isLate: boolean,
  ): boolean {
    const call = calls.get(id);
    if (call === undefined || outcome === undefined) return false;
    const { span, timer } = call;
    clearTimeout(timer);
    calls.delete(id);
    span.attributes['circlet.outcome'] = outcomeName(outcome);
    if (isLate) span.attributes['circlet.late'] = true;
    if (typeof outcome === 'string') span.error = outcome;
    this.tracer.end(span);
    return true;
  }

  private end({ span, nodes, attempts, calls, repair }: TracedOperation): void {
    markSkipped(span, nodes, attempts);
    for (const call of calls.values()) this.endUnanswered(call);
    if (repair !== undefined) this.tracer.end(repair);
    this.tracer.end(span);
  }

  private endUnanswered({ span, timer }: TracedCall): void {
    clearTimeout(timer);
    markUnanswered(span);
    this.tracer.end(span);
  }

  private forgetIfOver(request: number, { isAnswered, operations }: TracedRequest): void {
    if (isAnswered && operations.size === 0) this.requests.delete(request);
  }
}

/** A client request whose trace is sampled. */
interface TracedRequest {
  readonly id: number;
  readonly parent: Span;
  readonly operations: Map<number, TracedOperation>;
  isAnswered: boolean;
}

interface TracedOperation {
  readonly span: Span;
  readonly report: OperationReport;
  /** The nodes as they were when it began, followed by what they were when it fell short of its quorum. */
  readonly nodes: ReportedNode[];
  /** False once the operation has restarted under a topology that may have other owners. */
  isReportCurrent: boolean;
  /** The requests without a reply, by message id. */
  readonly calls: Map<number, TracedCall>;
  /** The number of requests sent to each node. */
  readonly attempts: Map<string, number>;
  /** The client was answered, or could have been. */
  isMet: boolean;
  repair: Span | undefined;
}

/** A replica request. `id` is its message id. */
interface TracedCall {
  readonly id: number;
  readonly span: Span;
  /** Bounds the wait for a reply after the operation has ended. */
  timer: NodeJS.Timeout | undefined;
}

function repairSpanOf(operation: TracedOperation): Span {
  return (operation.repair ??= beginLinked('read repair', SpanKind.INTERNAL, [operation.span], {
    [CAUSE_TRACE_ID]: operation.span.traceId,
  }));
}

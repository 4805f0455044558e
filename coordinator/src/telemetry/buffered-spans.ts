import { begin, type Span } from '@circlet/otel/traces/span.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import { SpanKind } from '@opentelemetry/api';
import type { OperationRecord } from '../core/rpc/trace-buffer.ts';
import { TRACED_LATE_MS } from '../core/rpc/operations.ts';
import type { OperationReport } from '../core/rpc/report.ts';
import {
  callAttributes,
  callName,
  markSkipped,
  markUnanswered,
  operationName,
  quorumAttributes,
  settle,
} from './operation-spans.ts';

/** A batch of 1,000 writes would otherwise fill half of the exporter's queue. */
export const TRACE_SPANS_MAX = 1_000;
const RECHECK_MS = 1_000;

/** Builds the spans of operations from a request's trace buffer, after the response. Storage nodes add none to them. */
export class BufferedSpans {
  private readonly tracer: Tracer;
  /** For each operation that may still get replies: the function that exports it. */
  private readonly waiting = new Set<() => void>();

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  /** Adds the operations below a span that has not ended. If they are too many, the failed and slow ones are kept. */
  add(parent: Span, operations: readonly OperationRecord[]): void {
    const omitted = spanCount(operations) - TRACE_SPANS_MAX;
    if (omitted > 0) parent.attributes['circlet.spans.omitted'] = omitted;
    let room = TRACE_SPANS_MAX;
    for (const operation of omitted > 0 ? operations.toSorted(worstFirst) : operations) {
      if (room <= 0) return;
      const report = operation.describe?.();
      const callsMax = room - 1;
      room -= 1 + operation.calls.length;
      this.whenOver(operation, () => this.export(parent, operation, report, callsMax));
    }
  }

  /** Exports the operations that still wait for replies. */
  flush(): void {
    for (const finish of this.waiting) finish();
  }

  private whenOver(operation: OperationRecord, run: () => void): void {
    if (operation.endedMs !== undefined && operation.calls.every(({ outcome }) => outcome !== undefined)) {
      run();
      return;
    }
    let leftMs = TRACED_LATE_MS;
    const timer = setInterval(() => {
      leftMs -= RECHECK_MS;
      if (operation.endedMs !== undefined || leftMs <= 0) finish();
    }, RECHECK_MS).unref();
    const finish = (): void => {
      clearInterval(timer);
      this.waiting.delete(finish);
      run();
    };
    this.waiting.add(finish);
  }

  private export(
    parent: Span,
    { does, calls, beganMs, settled, endedMs }: OperationRecord,
    report: OperationReport | undefined,
    callsMax: number,
  ): void {
    const attributes = report === undefined ? {} : quorumAttributes(report);
    const span = begin(report ? operationName(report) : does, SpanKind.INTERNAL, parent, attributes, beganMs);
    if (settled !== undefined) settle(span, settled.result, settled.atMs);
    const attempts = new Map<string, number>();
    for (const call of calls.slice(Math.max(0, calls.length - callsMax))) {
      const attempt = (attempts.get(call.node) ?? 0) + 1;
      attempts.set(call.node, attempt);
      const isLate = settled !== undefined && (call.repliedMs ?? call.sentMs) > settled.atMs;
      const child = begin(
        callName(call, report),
        SpanKind.CLIENT,
        span,
        callAttributes(call, report, attempt, isLate),
        call.sentMs,
      );
      if (call.outcome === undefined) markUnanswered(child);
      else child.attributes['circlet.outcome'] = call.outcome;
      if (call.isFailed) child.error = call.outcome;
      this.tracer.end(child, call.repliedMs);
    }
    if (report !== undefined) markSkipped(span, report.nodes, attempts);
    this.tracer.end(span, endedMs);
  }
}

export function spanCount(operations: readonly OperationRecord[]): number {
  return operations.reduce((sum, { calls }) => sum + 1 + calls.length, 0);
}

const isMet = ({ settled }: OperationRecord): boolean => settled?.result === 'met';
const tookMs = ({ settled, beganMs }: OperationRecord): number => (settled?.atMs ?? beganMs) - beganMs;

function worstFirst(a: OperationRecord, b: OperationRecord): number {
  return Number(isMet(a)) - Number(isMet(b)) || tookMs(b) - tookMs(a);
}

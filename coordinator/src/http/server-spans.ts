import { begin, nameOf, type Span } from '@circlet/otel/traces/span.ts';
import { requestSpan, type Tracer } from '@circlet/otel/traces/tracing.ts';
import { SpanKind } from '@opentelemetry/api';
import { TraceBuffer } from '../core/rpc/trace-buffer.ts';
import type { ClusterView } from '../service/port.ts';
import { BufferedSpans, spanCount, TRACE_SPANS_MAX } from '../telemetry/buffered-spans.ts';
import type { RecordedFailure } from '../telemetry/recent-failures.ts';
import { requestTraceBuffer } from '../telemetry/request-trace-buffer.ts';
import { TraceBudget } from '../telemetry/trace-budget.ts';
import { DEFAULT_TRACE_POLICY, type TracePolicy } from '../telemetry/trace-policy.ts';
import type { HttpRequest, Served } from './request.ts';
import { isSampled, parentIdOf } from './parse/trace-id.ts';
import { bucketNamedBy } from './served.ts';

/** What is kept of a running request. */
export interface OpenTrace {
  /** Undefined unless the request is sampled. */
  readonly span: Span | undefined;
  readonly traceBuffer: TraceBuffer;
}

/**
 * Creates HTTP server spans by OpenTelemetry's stable HTTP conventions. They omit the path and query, which
 * contain keys. A sampled request gets its span at the start. Any other gets one at the end, if it was failed or slow.
 */
export class ServerSpans {
  private readonly tracer: Tracer;
  private readonly cluster: ClusterView;
  private readonly policy: TracePolicy;
  private readonly budget: TraceBudget;
  private readonly bufferedSpans: BufferedSpans;

  constructor(tracer: Tracer, cluster: ClusterView, policy: Partial<TracePolicy> = {}) {
    this.cluster = cluster;
    this.tracer = tracer;
    this.policy = { ...DEFAULT_TRACE_POLICY, ...policy };
    this.budget = new TraceBudget(this.policy.failuresPerSecond);
    this.bufferedSpans = new BufferedSpans(tracer);
  }

  /** Returns undefined if the request will have no trace, however it ends. */
  begin(request: HttpRequest): OpenTrace | undefined {
    const { route, traceparent } = request;
    const isParentSampled = traceparent === undefined ? undefined : isSampled(traceparent);
    if (this.tracer.sampler.shouldSample(request.traceId, isParentSampled))
      return { span: serverSpan(request, traceparent), traceBuffer: new TraceBuffer() };
    if (this.policy.failuresPerSecond === 0 || route === undefined || route.isOpen === true) return undefined;
    return { span: undefined, traceBuffer: new TraceBuffer() };
  }

  /** Returns whether the request has a trace. `tookMs` includes deliberate waits. */
  end(trace: OpenTrace, served: Served, failures: readonly RecordedFailure[], tookMs: number): boolean {
    const operations = trace.traceBuffer.close();
    const isHealthy = failures.length === 0 && tookMs - served.request.waitedMs < this.policy.slowMs;
    const span =
      trace.span ?? (isHealthy ? undefined : this.lateSpan(served, failures, tookMs, spanCount(operations)));
    if (span === undefined) return false;
    if (!isHealthy) span.attributes['circlet.trouble'] = failures.length > 0 ? 'failed' : 'slow';
    if (this.policy.namesBuckets) span.attributes['circlet.buckets'] = bucketsOf(served);
    const { isDegraded, isIncomplete } = served.request;
    if (isDegraded) span.attributes['circlet.degraded'] = true;
    // An operation's span names the silent nodes of one key. A listing has no single key, and a request can fail before its
    // first operation, so this span names all nodes that are silent.
    if (isDegraded || isIncomplete || failures.some(({ status }) => status >= 500))
      span.attributes['circlet.silent'] = silentNodesOf(this.cluster);
    setResult(span, served, failures);
    // The only reads and writes in a sampled request's trace buffer are those of bucket properties.
    this.bufferedSpans.add(
      span,
      isHealthy ? operations.filter(({ does }) => does !== 'read' && does !== 'write') : operations,
    );
    this.tracer.end(span);
    return this.tracer.mayHaveLost?.(performance.now()) !== true;
  }

  flush(): void {
    this.bufferedSpans.flush();
  }

  private lateSpan(
    { request, route }: Served,
    failures: readonly RecordedFailure[],
    tookMs: number,
    children: number,
  ): Span | undefined {
    const nowMs = performance.now();
    const spans = 1 + Math.min(children, TRACE_SPANS_MAX);
    const hasRoom = (failures.length > 0 ? failures : SLOW).some(({ code, bucket }) =>
      this.budget.take(`${route?.id} ${code}`, bucket, spans, nowMs),
    );
    // The client exports no unsampled span, and viewers show a trace with a missing parent as broken.
    const { traceparent } = request;
    const parent = traceparent !== undefined && isSampled(traceparent) ? traceparent : undefined;
    return hasRoom ? serverSpan(request, parent, nowMs - tookMs) : undefined;
  }
}

/** Runs a handler so that the operations that it starts belong to the trace. */
export function runIn<R>({ span, traceBuffer }: OpenTrace, handle: () => R): R {
  return span === undefined
    ? requestTraceBuffer.run(traceBuffer, handle)
    : requestSpan.run(span, () => requestTraceBuffer.run(traceBuffer, handle));
}

function serverSpan(request: HttpRequest, traceparent: string | undefined, beganMs?: number): Span {
  const { traceId, route } = request;
  const method = METHODS.has(request.method) ? request.method : '_OTHER';
  return begin(
    route === undefined ? method : nameOf(method, route.path),
    SpanKind.SERVER,
    traceparent === undefined ? { traceId } : { traceId, spanId: parentIdOf(traceparent), isRemote: true },
    { 'http.request.method': method, 'url.scheme': request.exchange.scheme, 'http.route': route?.path },
    beganMs,
  );
}

function setResult(span: Span, { status, problem }: Served, failures: readonly RecordedFailure[]): void {
  span.attributes['http.response.status_code'] = status;
  const error =
    status >= 500 ? (problem?.code ?? `${status}`) : failures.find((each) => each.status >= 500)?.code;
  if (error === undefined) span.attributes['circlet.problem'] = (problem ?? failures[0])?.code;
  else span.error = span.attributes['error.type'] = error;
}

function silentNodesOf(cluster: ClusterView): string[] | undefined {
  const names = cluster.ring?.topology.members.map(({ name }) => name) ?? [];
  const silent = names.filter((name) => !cluster.node(name).reachable);
  return silent.length > 0 ? silent : undefined;
}

function bucketsOf(served: Served): string[] | undefined {
  const named = served.request.operations?.map(({ bucket }) => bucket) ?? [bucketNamedBy(served)];
  const buckets = [...new Set(named)].filter((bucket) => bucket !== undefined);
  return buckets.length > 0 ? buckets : undefined;
}

const SLOW = [{ code: 'slow', bucket: undefined }];
const METHODS = new Set(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS', 'TRACE', 'CONNECT']);

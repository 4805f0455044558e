import { begin, nameOf, type Span } from '@circlet/otel/traces/span.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import { SpanKind } from '@opentelemetry/api';
import type { Call } from './request.ts';
import type { AnyRoute } from './routes.ts';
import { isSampled, parentIdOf } from './parse/trace-id.ts';

/** The span of the HTTP server (OpenTelemetry's stable HTTP conventions), without the path and query: keys are in them. */
export class ServerSpans {
  private readonly tracer: Tracer;

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  /** Undefined unless the request is sampled. `traceparent`: the client's, if it is valid. */
  begin(call: Call, route: AnyRoute | undefined, traceparent: string | undefined): Span | undefined {
    const { traceId } = call;
    if (!this.tracer.sampler.takes(traceId, traceparent === undefined ? undefined : isSampled(traceparent)))
      return undefined;
    const method = METHODS.has(call.method) ? call.method : '_OTHER';
    return begin(
      route === undefined ? method : nameOf(method, route.path),
      SpanKind.SERVER,
      traceparent === undefined ? { traceId } : { traceId, spanId: parentIdOf(traceparent), isRemote: true },
      { 'http.request.method': method, 'url.scheme': call.scheme, 'http.route': route?.path },
    );
  }

  end(span: Span, status: number, problem: string | undefined): void {
    span.attributes['http.response.status_code'] = status;
    if (status >= 500) span.error = span.attributes['error.type'] = problem ?? `${status}`;
    else span.attributes['circlet.problem'] = problem;
    this.tracer.end(span);
  }
}

const METHODS = new Set(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS', 'TRACE', 'CONNECT']);

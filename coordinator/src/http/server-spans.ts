import { begin, nameOf, type Span } from '@circlet/otel/traces/span.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import { SpanKind } from '@opentelemetry/api';
import { Principal, type Right } from '../auth/principal.ts';
import type { HttpRequest } from './request.ts';
import type { AnyRoute } from './routes.ts';
import { isSampled, parentIdOf } from './parse/trace-id.ts';

/**
 * Creates HTTP server spans by OpenTelemetry's stable HTTP conventions. They omit the path and query, which
 * contain keys.
 */
export class ServerSpans {
  private readonly tracer: Tracer;

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  /**
   * Returns undefined unless the request is sampled. `traceparent` is the client's header, if it is valid.
   */
  begin(
    request: HttpRequest,
    route: AnyRoute | undefined,
    traceparent: string | undefined,
  ): Span | undefined {
    const { traceId } = request;
    if (
      !this.tracer.sampler.shouldSample(
        traceId,
        traceparent === undefined ? undefined : isSampled(traceparent),
      )
    )
      return undefined;
    const method = METHODS.has(request.method) ? request.method : '_OTHER';
    return begin(
      route === undefined ? method : nameOf(method, route.path),
      SpanKind.SERVER,
      traceparent === undefined ? { traceId } : { traceId, spanId: parentIdOf(traceparent), isRemote: true },
      { 'http.request.method': method, 'url.scheme': request.scheme, 'http.route': route?.path },
    );
  }

  end(span: Span, status: number, problem: string | undefined): void {
    span.attributes['http.response.status_code'] = status;
    if (status >= 500) span.error = span.attributes['error.type'] = problem ?? `${status}`;
    else span.attributes['circlet.problem'] = problem;
    this.tracer.end(span);
  }
}

/**
 * Wraps a handler so that the span names the request's buckets. Every route, and every operation of a batch, has
 * its bucket authorized, so that is where the names are taken.
 */
export function namingBuckets<R>(handler: (request: HttpRequest) => R, span: Span): typeof handler {
  return (request) => {
    request.principal = new TracedPrincipal(request.principal, span);
    return handler(request);
  };
}

class TracedPrincipal extends Principal {
  private readonly span: Span;
  private readonly buckets = new Set<string>();

  constructor({ name, grants }: Principal, span: Span) {
    super(name, grants);
    this.span = span;
  }

  override authorize(right: Right, bucket: string): void {
    if (!this.buckets.has(bucket)) this.span.attributes['circlet.buckets'] = [...this.buckets.add(bucket)];
    super.authorize(right, bucket);
  }
}

const METHODS = new Set(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS', 'TRACE', 'CONNECT']);

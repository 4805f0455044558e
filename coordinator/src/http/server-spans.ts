import {
  type Context,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  type TextMapGetter,
  trace,
  type Tracer,
} from '@opentelemetry/api';
import type { Call } from './call.ts';
import type { AnyRoute } from './routes.ts';

/** The span of the HTTP server (OpenTelemetry's stable HTTP conventions), without the path and query: keys are in them. */
export class ServerSpans {
  private readonly tracer: Tracer;

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  /** Goes on with the trace that the client names, or begins one. */
  begin(call: Call, route: AnyRoute | undefined): Serving {
    const parent = propagation.extract(ROOT_CONTEXT, call, HEADERS);
    const method = METHODS.has(call.method) ? call.method : '_OTHER';
    const span = this.tracer.startSpan(
      route === undefined ? method : `${method} ${route.path}`,
      { kind: SpanKind.SERVER },
      parent,
    );
    span.setAttributes({
      'http.request.method': method,
      'url.scheme': call.scheme,
      'http.route': route?.path,
    });
    return { span, context: trace.setSpan(parent, span) };
  }
}

export interface Serving {
  readonly span: Span;
  readonly context: Context;
}

export function endServing({ span }: Serving, status: number, problem: string | undefined): void {
  span.setAttribute('http.response.status_code', status);
  if (status >= 500) {
    span.setAttribute('error.type', problem ?? `${status}`);
    span.setStatus({ code: SpanStatusCode.ERROR });
  } else if (problem !== undefined) {
    span.setAttribute('circlet.problem', problem);
  }
  span.end();
}

const HEADERS: TextMapGetter<Call> = {
  // What else a client says of its trace would be exported as it is.
  get: (call, name) => (name === 'traceparent' ? call.header(name) : undefined),
  keys: () => [],
};

const METHODS = new Set(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS', 'TRACE', 'CONNECT']);

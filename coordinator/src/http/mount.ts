import { newTraceId } from '@circlet/otel/traces/span.ts';
import { requestSpan, type Tracer } from '@circlet/otel/traces/tracing.ts';
import { type Context, Hono } from 'hono';
import { NO_ROOM_FOR_RESPONSE } from '../service/byte-budget.ts';
import { type Bindings, type HttpRequest, requestOf, routedPath } from './request.ts';
import type { Authenticator } from '../auth/authenticator.ts';
import type { Cors } from './cors.ts';
import type { ProblemReporter } from './problem-reporter.ts';
import { type Problem, problemOf, Refused } from '../service/problems.ts';
import type { HandlerResult } from './problem-response.ts';
import { toResponse } from './reply.ts';
import type { BodyReader } from './parse/request-body.ts';
import { isBucketPath } from './kv/keys.ts';
import { type AnyRoute, patternOf, ROUTES } from './routes.ts';
import { ServerSpans } from './server-spans.ts';
import { TRACE_HEADER, traceIdOf } from './parse/trace-id.ts';
import type { UnsentResponses } from './unsent.ts';
import { unrouted } from './unrouted.ts';

/** A function from Request to Response, as Hono provides it. */
export type App = Hono<{ Bindings: Bindings }>;
export type Handler = (request: HttpRequest) => HandlerResult | Promise<HandlerResult>;

export interface MountOptions<Id extends string> {
  readonly routes: readonly AnyRoute<Id>[];
  readonly handlers: Readonly<Record<Id, Handler>>;
  readonly bodyReader: BodyReader;
  /** If undefined, unsent responses are not counted. */
  readonly unsent?: UnsentResponses;
  readonly reporter: ProblemReporter;
  readonly draining: () => boolean;
  /** Undefined if tracing is off. */
  readonly tracer: Tracer | undefined;
  readonly observer?: ResponseObserver | undefined;
  /** If undefined, requests need no credentials and have all rights. */
  readonly authenticator?: Pick<Authenticator, 'authenticate'> | undefined;
  /** If undefined, cross-origin requests are not allowed. */
  readonly cors?: Cors | undefined;
}

/** Receives the route, status and duration of each response. */
export interface ResponseObserver {
  nowMs(): number;
  served(route: string, status: number, ms: number): void;
}

/** The listing route. It has the same pattern as `getObject`, which matches first. */
const LISTING: AnyRoute | undefined = ROUTES.find(({ id }) => id === 'listKeys');

/**
 * Builds an app from a route table. Hono matches the raw path to exactly one handler and runs no middleware,
 * so a request costs one match and one promise.
 *
 * `serve` does the work common to all requests: it starts the trace, authenticates the client, runs the
 * handler, turns errors into problem responses, records metrics, and adds the trace and CORS headers.
 */
export function mount<Id extends string>({
  routes,
  handlers,
  bodyReader,
  unsent,
  reporter,
  draining,
  tracer,
  observer,
  authenticator,
  cors,
}: MountOptions<Id>): App {
  const spans = tracer && new ServerSpans(tracer);
  const app: App = new Hono({
    getPath: (request, options) => routedPath(request, options?.env),
  });

  const serve = async (
    c: Context<{ Bindings: Bindings }>,
    matched: AnyRoute | undefined,
    handler: Handler,
  ): Promise<Response> => {
    const beganMs = observer?.nowMs() ?? 0;
    const request = requestOf(c, bodyReader);
    const route = matched?.id === 'getObject' && isBucketPath(request.path) ? LISTING : matched;
    const traceparent = request.header('traceparent');
    const clientTraceId = traceIdOf(traceparent);
    request.traceId = clientTraceId ?? newTraceId();
    const span = spans?.begin(request, route, clientTraceId === undefined ? undefined : traceparent);
    const needsCredentials = authenticator !== undefined && route !== undefined && route.isOpen !== true;
    const handle = needsCredentials ? withAuthentication(handler, authenticator) : handler;
    let result: HandlerResult;
    try {
      result = await (span === undefined ? handle(request) : requestSpan.run(span, handle, request));
    } catch (error) {
      result = { problem: problemFrom(error, request, reporter), headers: {} };
    }
    request.release();
    const outgoing = request.method === 'HEAD' ? undefined : (c.env as Bindings | undefined)?.outgoing;
    // Only a GET can be rejected after its handler has run, because it changed nothing.
    if (
      outgoing !== undefined &&
      request.method === 'GET' &&
      'body' in result &&
      unsent?.isOverBudget(result, outgoing)
    )
      result = { problem: NO_ROOM_FOR_RESPONSE, headers: {} };
    const problem = 'problem' in result ? result.problem : undefined;
    const reply =
      'problem' in result
        ? reporter.reply(request, route?.id ?? 'none', result.problem, result.headers)
        : result;
    if (span !== undefined) spans?.end(span, reply.status, problem?.code);
    observer?.served(route?.id ?? 'none', reply.status, observer.nowMs() - beganMs);
    const tracedHeaders = { ...reply.headers, [TRACE_HEADER]: request.traceId };
    const headers = cors?.addHeaders(request, tracedHeaders) ?? tracedHeaders;
    const heldReply = outgoing === undefined || unsent === undefined ? reply : unsent.hold(reply, outgoing);
    return toResponse({ ...heldReply, headers }, request.method === 'HEAD', draining());
  };

  for (const route of routes) {
    const { id, method } = route;
    const handler = handlers[id];
    if (method === 'HEAD') continue;
    app.on(method, patternOf(route), (c) => serve(c, route, handler));
  }
  app.notFound((c) =>
    serve(c, undefined, (request) => cors?.preflight(request, routes) ?? unrouted(request.path, routes)),
  );
  return app;
}

function problemFrom(error: unknown, { method, traceId }: HttpRequest, reporter: ProblemReporter): Problem {
  const isRead = method === 'GET' || method === 'HEAD';
  if (error instanceof Refused) {
    const { problem } = error;
    // Every 5xx response to a write states an outcome, but the authenticator does not know the method.
    return problem.code === 'issuer_unavailable' && !isRead ? { ...problem, outcome: 'none' } : problem;
  }
  reporter.alarm('http_handler_failed', error, traceId);
  return problemOf({ code: 'internal', outcome: undefined }, isRead ? 'get' : 'write');
}

/** Wraps a handler so that the client is authenticated before anything else is parsed. */
function withAuthentication(handler: Handler, authenticator: Pick<Authenticator, 'authenticate'>): Handler {
  return async (request) => {
    request.principal = await authenticator.authenticate(request.header('authorization'));
    return await handler(request);
  };
}

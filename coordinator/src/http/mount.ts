import { ATOMIC_PREFIX } from '@circlet/shared/api/codes.ts';
import { newTraceId } from '@circlet/otel/traces/span.ts';
import { must } from '@circlet/shared/assert.ts';
import { Hono } from 'hono';
import type { Admission } from '../core/admission/admission.ts';
import type { IncomingMessage, ServerResponse } from '../node/builtins.ts';
import { countBodyBytes } from '../node/heap.ts';
import { HttpRequest, pathOf } from './request.ts';
import type { Authenticator } from '../auth/authenticator.ts';
import type { Cors } from './cors.ts';
import { withWarning } from './kv/warnings.ts';
import type { ProblemReporter } from './problem-reporter.ts';
import {
  forMethod,
  NO_ROOM_FOR_RESPONSE,
  type Problem,
  problemOf,
  Refused,
  statusOf,
} from '../service/problems.ts';
import type { HandlerResult } from './problem-response.ts';
import { isStream, type Reply, toResponse } from './reply.ts';
import { explainRewrittenTag } from './parse/preconditions.ts';
import { BodyReader } from './parse/request-body.ts';
import { refuseIgnored, unknownHeaderWarning } from './parse/ignored.ts';
import { isBucketPath } from './parse/key-path.ts';
import { type AnyRoute, OBJECTS_PREFIX, Router, ROUTES } from './routes.ts';
import type { RecordedFailure } from '../telemetry/recent-failures.ts';
import type { RecentLoad } from '../telemetry/recent-load.ts';
import type { RefusedClients } from '../telemetry/refused-clients.ts';
import type { AuditLog } from './audit-log.ts';
import { recordLoad } from './demands.ts';
import { failuresOf, type Served } from './served.ts';
import { type OpenTrace, runIn, type ServerSpans } from './server-spans.ts';
import { TRACE_HEADER, TRACED_HEADER, traceIdOf } from './parse/trace-id.ts';
import { UnsentResponses } from './unsent.ts';
import { unrouted } from './unrouted.ts';

/** The server passes Node's own request and response along. Deno and Bun have them too. */
interface Env {
  readonly Bindings: { readonly incoming: IncomingMessage; readonly outgoing: ServerResponse };
}

export type App = Hono<Env> & {
  /**
   * Serves a request of the route table without Hono's `Request`, `Response` and context, which add over a tenth
   * to the CPU of a get. Returns undefined, having done nothing, if no route matches.
   */
  replyTo(incoming: IncomingMessage, outgoing: ServerResponse): Promise<Reply> | undefined;
  /** Writes the audit lines and spans that are still held back. Call it after the last response. */
  flush(): void;
};
export type Handler = (request: HttpRequest) => HandlerResult | Promise<HandlerResult>;

export interface MountOptions<Id extends string> {
  readonly routes: readonly AnyRoute<Id>[];
  readonly handlers: Readonly<Record<Id, Handler>>;
  readonly admission: Admission;
  readonly reporter: ProblemReporter;
  readonly draining: () => boolean;
  /** Undefined if tracing is off. */
  readonly spans: ServerSpans | undefined;
  readonly audit?: AuditLog | undefined;
  readonly clients?: RefusedClients | undefined;
  readonly load?: RecentLoad | undefined;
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
  /** `traceId` is undefined if the request has no trace. */
  failed(route: AnyRoute, failure: RecordedFailure, traceId: string | undefined): void;
}

const LISTING: AnyRoute | undefined = ROUTES.find(({ id }) => id === 'listKeys');
const ATOMIC_LISTING: AnyRoute | undefined = ROUTES.find(({ id }) => id === 'listAtomicKeys');

/** What applications request. An operator who looks at the status is no sign that they are served. */
const DATA_ROUTES = new Set<AnyRoute>(
  ROUTES.filter(({ path }) =>
    /^\/v1\/(?:kv|atomic|touch|batch|transaction|snapshot|locks|watch)\b/.test(path),
  ),
);

/** Returns the route that logs and metrics name. A listing shares the pattern of a get, which matches first. */
function reportedRoute(matched: AnyRoute | undefined, path: string): AnyRoute | undefined {
  if (matched?.id === 'getObject' && isBucketPath(path, OBJECTS_PREFIX)) return LISTING;
  return matched?.id === 'getAtomic' && isBucketPath(path, ATOMIC_PREFIX) ? ATOMIC_LISTING : matched;
}

/**
 * Builds an app from a route table. The raw path matches exactly one handler, and there is no middleware.
 *
 * `serve` does the work common to all requests: it starts the trace, authenticates the client, runs the
 * handler, turns errors into problem responses, records metrics, and adds the trace and CORS headers.
 */
export function mount<Id extends string>({
  routes,
  handlers,
  admission,
  reporter,
  draining,
  spans,
  audit,
  clients,
  load,
  observer,
  authenticator,
  cors,
}: MountOptions<Id>): App {
  const nowMs = (): number => observer?.nowMs() ?? performance.now();
  const bodyReader = new BodyReader(admission);
  const unsent = new UnsentResponses(admission);
  const router = new Router(routes);
  const noRoute: Handler = (request) => {
    const methods = router.methodsOf(request.path);
    return cors?.preflight(request, methods) ?? unrouted(request.path, methods);
  };

  /** Returns whether the request has a trace, or undefined if it is healthy and has none. */
  const record = (served: Served, trace: OpenTrace | undefined, tookMs: number): boolean | undefined => {
    const { request, route, status } = served;
    const failures = failuresOf(served);
    const isTraced = trace !== undefined && spans?.end(trace, served, failures, tookMs) === true;
    audit?.record(served);
    if (route !== undefined && DATA_ROUTES.has(route)) {
      clients?.record(request.address, status === 401 ? 'token' : 'served');
      if (load !== undefined) recordLoad(load, served, route);
    }
    observer?.served(route?.id ?? 'none', status, tookMs - request.waitedMs);
    if (failures.length === 0) return isTraced || undefined;
    if (route !== undefined)
      for (const failure of failures)
        observer?.failed(route, failure, isTraced ? request.traceId : undefined);
    return isTraced;
  };

  const serve = async (
    request: HttpRequest,
    outgoing: ServerResponse,
    matched: AnyRoute<Id> | undefined,
  ): Promise<Reply> => {
    const isWrite = matched !== undefined && matched.method !== 'GET' && matched.isPreview !== true;
    const own = matched === undefined ? noRoute : handlers[matched.id];
    const handler = isWrite ? obeyingWhole(own, matched.id) : own;
    const beganMs = nowMs();
    const route = reportedRoute(matched, request.path);
    const traceparent = request.header('traceparent');
    const clientTraceId = traceIdOf(traceparent);
    request.traceId = clientTraceId ?? newTraceId();
    const trace = spans?.begin(request, route, clientTraceId === undefined ? undefined : traceparent);
    const needsCredentials = authenticator !== undefined && route !== undefined && route.isOpen !== true;
    const handle = needsCredentials ? withAuthentication(handler, authenticator) : handler;
    let result: HandlerResult;
    for (;;) {
      try {
        result = await (trace === undefined ? handle(request) : runIn(trace, handle, request));
      } catch (error) {
        result = { problem: problemFrom(error, request, reporter), headers: {} };
      }
      if (!isOverloaded(result)) break;
      // Clients that have stopped reading may hold the memory that this request lacked, so disconnect them.
      const hasMadeRoom = unsent.makeRoom();
      // A GET changed nothing, so it can run again. Any other request finds the room when its client retries.
      if (!hasMadeRoom || request.method !== 'GET') break;
    }
    request.release();
    // Only a read can be rejected after its handler has run, because it changed nothing.
    const isRead = request.method === 'GET' || route?.id === 'snapshot';
    if (isRead && 'body' in result && unsent.isOverBudget(result, request, outgoing))
      result = { problem: NO_ROOM_FOR_RESPONSE, headers: {} };
    if ('problem' in result && route?.isPreview !== true)
      result = {
        ...result,
        problem: forMethod(request.method, explainRewrittenTag(request, result.problem)),
      };
    if (!isWrite) result = withWarning(unknownHeaderWarning(request), result);
    const problem = 'problem' in result ? result.problem : undefined;
    const status = 'problem' in result ? statusOf(result.problem) : result.status;
    const responseBytes = 'problem' in result ? 0 : lengthOf(result.body);
    const isTraced = record({ request, route, status, problem, responseBytes }, trace, nowMs() - beganMs);
    const reply =
      'problem' in result
        ? reporter.reply(
            request,
            route?.id ?? 'none',
            isTraced === true ? { ...result.problem, traced: true } : result.problem,
            result.headers,
          )
        : result;
    // A handler's headers may be shared between replies, so add to a copy.
    const traced = Object.assign({}, reply.headers);
    traced[TRACE_HEADER] = request.traceId;
    if (isTraced !== undefined) traced[TRACED_HEADER] = `${isTraced}`;
    const headers = cors?.addHeaders(request, traced) ?? traced;
    if (draining()) headers['Connection'] = 'close';
    const { body } = unsent.hold(reply, request, outgoing);
    countBodyBytes(Number(request.header('content-length') ?? 0) + lengthOf(body));
    return { status: reply.status, headers, body };
  };

  const app = new Hono<Env>({ getPath: (_, options) => pathOf(must(options?.env, 'bindings').incoming) });
  // The console adds its pages to the application. Everything else is for the route table.
  app.notFound(async ({ env: { incoming, outgoing } }) => {
    const request = new HttpRequest(incoming, outgoing, bodyReader);
    const reply = await serve(request, outgoing, router.find(request.method, request.path));
    return toResponse(reply, request.method === 'HEAD');
  });
  // The server logs it and responds with a problem. Hono would print it and respond with plain text.
  app.onError((error) => {
    throw error;
  });
  const replyTo: App['replyTo'] = (incoming, outgoing) => {
    const request = new HttpRequest(incoming, outgoing, bodyReader);
    const route = router.find(request.method, request.path);
    return route && serve(request, outgoing, route);
  };
  const flush = (): void => {
    audit?.flush();
    spans?.flush();
  };
  return Object.assign(app, { replyTo, flush });
}

function lengthOf(body: Reply['body']): number {
  return isStream(body) ? 0 : (body?.length ?? 0);
}

function problemFrom(error: unknown, { method, traceId }: HttpRequest, reporter: ProblemReporter): Problem {
  if (error instanceof Refused) return error.problem;
  const isRead = method === 'GET' || method === 'HEAD';
  reporter.alarm('http_handler_failed', error, traceId);
  return problemOf({ code: 'internal', outcome: undefined }, isRead ? 'get' : 'write');
}

function obeyingWhole(handler: Handler, routeId: string): Handler {
  return (request) => refuseIgnored(request, routeId)?.then(() => handler(request)) ?? handler(request);
}

/** Wraps a handler so that the client is authenticated before anything else is parsed. */
function withAuthentication(handler: Handler, authenticator: Pick<Authenticator, 'authenticate'>): Handler {
  return async (request) => {
    try {
      request.principal = await authenticator.authenticate(request.header('authorization'));
    } catch (error) {
      request.caller = error instanceof Refused ? error.caller : undefined;
      throw error;
    }
    request.caller = request.principal.name;
    return await handler(request);
  };
}

/** A batch succeeds with `Retry-After` if only some of its operations were refused. */
function isOverloaded(result: HandlerResult): boolean {
  return 'problem' in result ? result.problem.code === 'overloaded' : 'Retry-After' in result.headers;
}

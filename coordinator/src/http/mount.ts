import { newTraceId } from '@circlet/otel/traces/span.ts';
import { serving, type Tracer } from '@circlet/otel/traces/tracing.ts';
import { type Context, Hono } from 'hono';
import { NO_ROOM_FOR_RESPONSE } from '../service/byte-budget.ts';
import { type Bindings, type Call, callOf, routedPath } from './request.ts';
import type { Gate } from '../auth/authenticator.ts';
import type { Cors } from './cors.ts';
import type { ProblemReporter } from './problem-reporter.ts';
import { type Problem, problemOf, Refused } from '../service/problems.ts';
import type { Handled } from './problem-response.ts';
import { toResponse } from './reply.ts';
import type { BodyReader } from './parse/request-body.ts';
import { isOfBucket } from './kv/keys.ts';
import { type AnyRoute, patternOf, ROUTES } from './routes.ts';
import { ServerSpans } from './server-spans.ts';
import { TRACE_HEADER, traceIdOf } from './parse/trace-id.ts';
import type { UnsentResponses } from './unsent.ts';
import { unrouted } from './unrouted.ts';

/**
 * A route table as one function from Request to Response. Hono routes by the raw path and finds exactly one handler: no
 * middleware runs, so a request costs one match and one promise. What every answer has in common happens in `serve`.
 */
export type App = Hono<{ Bindings: Bindings }>;
export type Handler = (call: Call) => Handled | Promise<Handled>;

export interface MountOptions<Id extends string> {
  readonly routes: readonly AnyRoute<Id>[];
  readonly handlers: Readonly<Record<Id, Handler>>;
  readonly intake: BodyReader;
  /** Undefined: responses are not counted. */
  readonly unsent?: UnsentResponses;
  readonly reporter: ProblemReporter;
  readonly draining: () => boolean;
  /** Undefined when this process traces nothing. */
  readonly tracer: Tracer | undefined;
  readonly watch?: Watch | undefined;
  /** Undefined: anybody may do anything. */
  readonly gate?: Pick<Gate, 'admit'> | undefined;
  /** Undefined: no web page of another origin may call. */
  readonly cors?: Cors | undefined;
}

/** Is told of each answer how long it took. */
export interface Watch {
  nowMs(): number;
  served(route: string, status: number, ms: number): void;
}

/** Its pattern is that of a GET of an object, which comes first. */
const LISTING: AnyRoute | undefined = ROUTES.find(({ id }) => id === 'listKeys');

export function mount<Id extends string>({
  routes,
  handlers,
  intake,
  unsent,
  reporter,
  draining,
  tracer,
  watch,
  gate,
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
    const beganMs = watch?.nowMs() ?? 0;
    const call = callOf(c, intake);
    const route = matched?.id === 'getObject' && isOfBucket(call.path) ? LISTING : matched;
    const parent = call.header('traceparent');
    const named = traceIdOf(parent);
    call.traceId = named ?? newTraceId();
    const span = spans?.begin(call, route, named === undefined ? undefined : parent);
    const isGuarded = gate !== undefined && route !== undefined && route.isOpen !== true;
    const handle = isGuarded ? guarded(handler, gate) : handler;
    let handled: Handled;
    try {
      handled = await (span === undefined ? handle(call) : serving.run(span, handle, call));
    } catch (error) {
      handled = { problem: problemFrom(error, call, reporter), headers: {} };
    }
    call.release();
    const outgoing = call.method === 'HEAD' ? undefined : (c.env as Bindings | undefined)?.outgoing;
    // Only a GET can be refused after the fact.
    if (
      outgoing !== undefined &&
      call.method === 'GET' &&
      'body' in handled &&
      unsent?.isTooMuch(handled, outgoing)
    )
      handled = { problem: NO_ROOM_FOR_RESPONSE, headers: {} };
    const problem = 'problem' in handled ? handled.problem : undefined;
    const reply =
      'problem' in handled
        ? reporter.reply(call, route?.id ?? 'none', handled.problem, handled.headers)
        : handled;
    if (span !== undefined) spans?.end(span, reply.status, problem?.code);
    watch?.served(route?.id ?? 'none', reply.status, watch.nowMs() - beganMs);
    const own = { ...reply.headers, [TRACE_HEADER]: call.traceId };
    const headers = cors?.share(call, own) ?? own;
    const sent = outgoing === undefined || unsent === undefined ? reply : unsent.hold(reply, outgoing);
    return toResponse({ ...sent, headers }, call.method === 'HEAD', draining());
  };

  for (const route of routes) {
    const { id, method } = route;
    const handler = handlers[id];
    if (method === 'HEAD') continue;
    app.on(method, patternOf(route), (c) => serve(c, route, handler));
  }
  app.notFound((c) =>
    serve(c, undefined, (call) => cors?.preflight(call, routes) ?? unrouted(call.path, routes)),
  );
  return app;
}

function problemFrom(error: unknown, { method, traceId }: Call, reporter: ProblemReporter): Problem {
  const isRead = method === 'GET' || method === 'HEAD';
  if (error instanceof Refused) {
    const { problem } = error;
    // The gate does not know the method, and every 5xx to a write states its outcome.
    return problem.code === 'issuer_unavailable' && !isRead ? { ...problem, outcome: 'none' } : problem;
  }
  reporter.alarm('http_handler_failed', error, traceId);
  return problemOf({ code: 'internal', outcome: undefined }, isRead ? 'get' : 'write');
}

/** Before anything of the request is looked at. */
function guarded(handler: Handler, gate: Pick<Gate, 'admit'>): Handler {
  return async (call) => {
    call.principal = await gate.admit(call.header('authorization'));
    return await handler(call);
  };
}

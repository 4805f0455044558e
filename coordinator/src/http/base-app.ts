import { Hono } from 'hono';
import { HTTPException } from 'hono/http-exception';
import { matchedRoutes } from 'hono/route';
import { ANONYMOUS } from '../auth/principal.ts';
import type { Admission } from '../core/admission/admission.ts';
import { countBodyBytes } from '../node/heap.ts';
import { forMethod, problemOf, Refused, statusOf } from '../service/problems.ts';
import { type Env, type Middleware, respond } from './hono-env.ts';
import { methodsOf, routeOf } from './endpoint.ts';
import { pathOf, webExchange } from './exchange.ts';
import { withWarning } from './kv/warnings.ts';
import { unknownHeaderWarning } from './parse/ignored.ts';
import { explainRewrittenTag } from './parse/preconditions.ts';
import { BodyReader } from './parse/request-body.ts';
import { TRACE_HEADER, TRACED_HEADER } from './parse/trace-id.ts';
import type { ProblemReporter } from './problem-reporter.ts';
import type { HandlerResult } from './problem-response.ts';
import { lengthOf, type Reply, toHonoResponse, toResponse } from './reply.ts';
import { HttpRequest, type Served } from './request.ts';
import { isWrite } from './routes.ts';
import { failuresOf, finish } from './served.ts';
import { isLean, leanHandler, shareBody } from './stock-middleware.ts';
import { unrouted } from './unrouted.ts';

export interface BaseAppOptions {
  readonly admission: Admission;
  readonly reporter: ProblemReporter;
  readonly draining: () => boolean;
  /** If undefined, every request has all rights. Otherwise it has none until `authentication` has passed it. */
  readonly authenticator: object | undefined;
}

type Responder = Env['Variables']['respond'];

/** Returns an application without routes, in which each error and each unknown path becomes a problem response. */
export function baseApp(options: BaseAppOptions): Hono<Env> {
  const { admission, reporter, authenticator } = options;
  const bodyReader = new BodyReader(admission);
  const respondLean: Responder = (c, result) => toResponse(replyOf(c.get('request'), result, options));
  const respondByHono: Responder = (c, result) =>
    toHonoResponse(c, replyOf(c.get('request'), result, options));
  const app = new Hono<Env>({ getPath: (request, given) => rawPath(request, given?.env) });
  const begin: Middleware = async (c, next) => {
    const exchange = c.env?.exchange ?? webExchange(c.req.raw);
    const matched = matchedRoutes(c);
    const request = new HttpRequest(c.req.method, exchange, routeOf(matched), bodyReader);
    if (authenticator === undefined) {
      request.principal = ANONYMOUS;
      request.caller = ANONYMOUS.name;
    }
    const needsHono = !isLean(matched);
    c.set('request', request);
    c.set('respond', needsHono ? respondByHono : respondLean);
    if (needsHono && request.route !== undefined && request.route.method !== 'GET') shareBody(c, request);
    await next();
    finish(c);
  };
  app.use(leanHandler(begin));
  app.notFound((c) => respond(c, unrouted(c.get('request').path, methodsOf(app, c.req.path))));
  app.onError((error, c) => {
    if (error instanceof HTTPException) {
      const response = error.getResponse();
      return c.newResponse(response.body, response);
    }
    if (error instanceof Refused) return respond(c, { problem: error.problem, headers: {} });
    const { method, traceId } = c.get('request');
    reporter.alarm('http_handler_failed', error, traceId);
    const kind = method === 'GET' || method === 'HEAD' ? 'get' : 'write';
    return respond(c, { problem: problemOf({ code: 'internal', outcome: undefined }, kind), headers: {} });
  });
  return app;
}

/** Hono routes by the path as it was sent, so `/v1/kv/../cluster` is an invalid key and not another route. */
function rawPath(request: Request, env: Env['Bindings'] | undefined): string {
  const path = env?.exchange === undefined ? new URL(request.url).pathname : pathOf(env.exchange.target);
  // An absolute URL matches no route, but must still match the middleware.
  return path.startsWith('/') ? path : `/${path}`;
}

/**
 * Completes a reply at once, with all its headers. A middleware that added to it afterwards would turn the headers into a
 * `Headers` object and the body into a stream, at a good part of the cost of a get.
 */
function replyOf(request: HttpRequest, own: HandlerResult, { reporter, draining }: BaseAppOptions): Reply {
  const { route, method, exchange } = request;
  const result =
    route === undefined || isWrite(route) ? own : withWarning(unknownHeaderWarning(request), own);
  let reply: Reply;
  let served: Served;
  if ('problem' in result) {
    const problem =
      route?.isPreview === true
        ? result.problem
        : forMethod(method, explainRewrittenTag(request, result.problem));
    served = request.end({ status: statusOf(problem), problem, responseBytes: 0 });
    const told = request.isTraced ? { ...problem, traced: true as const } : problem;
    reply = reporter.reply(request, route?.id ?? 'none', told, result.headers);
  } else {
    served = request.end({ status: result.status, problem: undefined, responseBytes: lengthOf(result.body) });
    reply = result;
  }
  // A handler's headers may be shared between replies, so add to a copy.
  const headers = Object.assign({}, reply.headers);
  headers[TRACE_HEADER] = request.traceId;
  if (request.isTraced || failuresOf(served).length > 0) headers[TRACED_HEADER] = `${request.isTraced}`;
  if (request.variesByOrigin) headers['Vary'] = 'Vary' in headers ? `${headers['Vary']}, Origin` : 'Origin';
  if (draining()) headers['Connection'] = 'close';
  const body = exchange.hold(reply.body, request);
  countBodyBytes(Number(request.header('content-length') ?? 0) + lengthOf(body));
  return { status: reply.status, headers, body };
}

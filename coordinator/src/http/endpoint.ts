import { must } from '@circlet/shared/assert.ts';
import type { Handler as HonoHandler, Hono } from 'hono';
import type { RouterRoute } from 'hono/types';
import { NO_ROOM_FOR_RESPONSE, Refused } from '../service/problems.ts';
import { type HonoContext, type Env, respond } from './hono-env.ts';
import { refuseIgnored } from './parse/ignored.ts';
import type { HandlerResult } from './problem-response.ts';
import type { HttpRequest } from './request.ts';
import { ADMIN_ROUTES, type AdminRouteId, type AnyRoute, isWrite, type RouteId, ROUTES } from './routes.ts';
import { leanHandler } from './stock-middleware.ts';

export type Handler = (request: HttpRequest) => HandlerResult | Promise<HandlerResult>;

const routesOfEndpoints = new WeakMap<object, AnyRoute>();

/**
 * Returns Hono's handler for a route of the table, from which the middleware knows the route's name and whether it needs
 * credentials.
 *
 * Register a path with a key as `/kv/*`, and not as `/kv/:bucket/:key`. The handler decodes it to bytes, and so a
 * client that sends `/kv/b/a/b` learns that a slash must be escaped, where Hono would respond with 404.
 */
export function endpoint(id: RouteId | AdminRouteId, handler: Handler): HonoHandler<Env> {
  const route: AnyRoute = must(
    [...ROUTES, ...ADMIN_ROUTES].find((each) => each.id === id),
    'the route',
  );
  const handle: Handler = isWrite(route)
    ? (request) => refuseIgnored(request, id)?.then(() => handler(request)) ?? handler(request)
    : handler;
  const serve = async (c: HonoContext): Promise<Response> => {
    const request = c.get('request');
    const { exchange } = request;
    let result: HandlerResult;
    do {
      try {
        result = await handle(request);
      } catch (error) {
        if (!(error instanceof Refused)) throw error;
        result = { problem: error.problem, headers: {} };
      }
      // Clients that have stopped reading may hold the memory that this request lacked. A GET changed nothing, so
      // it can run again. Any other request finds the room when its client retries.
    } while (isOverloaded(result) && exchange.makeRoom() && request.method === 'GET');
    // Only a read can be rejected after its handler has run, because it changed nothing.
    if (
      (request.method === 'GET' || id === 'snapshot') &&
      'body' in result &&
      exchange.isOverBudget(result.body, request)
    )
      result = { problem: NO_ROOM_FOR_RESPONSE, headers: {} };
    return respond(c, result);
  };
  routesOfEndpoints.set(serve, route);
  return leanHandler(serve);
}

/** A batch succeeds with `Retry-After` if only some of its operations were refused. */
function isOverloaded(result: HandlerResult): boolean {
  return 'problem' in result ? result.problem.code === 'overloaded' : 'Retry-After' in result.headers;
}

/** Returns the route that will serve the request, if the table has it. */
export function routeOf(matched: readonly RouterRoute[]): AnyRoute | undefined {
  for (const { handler } of matched) {
    const route = routesOfEndpoints.get(handler);
    if (route !== undefined) return route;
  }
  return undefined;
}

/** Returns the methods that a path accepts, for a 405 or a preflight. Empty for an unknown path. */
export function methodsOf({ router }: Hono<Env>, path: string): string[] {
  return ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE'].filter((method) => {
    const [matches] = router.match(method === 'HEAD' ? 'GET' : method, path);
    return matches.some(([[handler]]) => routesOfEndpoints.has(handler));
  });
}

import type { Hono } from 'hono';
import { cors as honoCors } from 'hono/cors';
import { Refused } from '../../service/problems.ts';
import type { Env, Middleware } from '../hono-env.ts';
import { methodsOf } from '../endpoint.ts';
import { FOREIGN_ORIGIN } from '../foreign-pages.ts';

const PREFLIGHT_SECONDS = 600;

/** Lets web pages of the listed origins call the API. Credentials travel in `Authorization`, so cookies are not allowed. */
export function cors(origins: readonly string[], app: Hono<Env>): Middleware {
  // Metadata headers have no fixed names, so a page may send and read any header.
  const allow = honoCors({
    origin: [...origins],
    allowMethods: (_, c) => methodsOf(app, c.req.path),
    exposeHeaders: ['*'],
    maxAge: PREFLIGHT_SECONDS,
  });
  return (c, next) => {
    const request = c.get('request');
    const isListed = origins.includes(request.header('origin') ?? '');
    const isOptions = request.method === 'OPTIONS';
    const isPreflight =
      isOptions &&
      request.header('access-control-request-method') !== undefined &&
      methodsOf(app, c.req.path).length > 0;
    // Hono's middleware would respond 204 to every OPTIONS, and copy the response of every program that is no browser.
    if (isListed && isOptions === isPreflight) return allow(c, next);
    request.variesByOrigin = true;
    if (isPreflight) throw new Refused(FOREIGN_ORIGIN);
    return next();
  };
}

import type { ProblemWithHeaders } from './problem-response.ts';

/**
 * Returns the problem for a request that matches no route: 405 if the path accepts another method, otherwise
 * 404.
 */
export function unrouted(path: string, methods: readonly string[]): ProblemWithHeaders {
  if (methods.length > 0) {
    const allow = methods.join(', ');
    return {
      problem: { code: 'method_not_allowed', detail: `This path accepts ${allow}.` },
      headers: { Allow: allow },
    };
  }
  const detail = path.startsWith('/')
    ? 'No route matches this path. GET /openapi.json on the public port lists the routes.'
    : 'This server is not a proxy. Request a path, not an absolute URL.';
  return { problem: { code: 'not_found', reason: 'no_route', detail }, headers: {} };
}

import type { Middleware } from '../hono-env.ts';
import { failuresOf, finish } from '../served.ts';
import { runIn, type ServerSpans } from '../server-spans.ts';

/** Runs the request in its span. A response says whether its trace was kept, so the span ends before that is built. */
export function tracing(spans: ServerSpans, nowMs: () => number): Middleware {
  return async (c, next) => {
    const request = c.get('request');
    const trace = spans.begin(request);
    if (trace === undefined) return await next();
    const beganMs = nowMs();
    request.endTrace = (served) => spans.end(trace, served, failuresOf(served), nowMs() - beganMs);
    await runIn(trace, next);
    finish(c);
  };
}

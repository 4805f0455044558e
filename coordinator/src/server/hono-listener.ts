import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { getRequestListener, type HttpBindings } from '@hono/node-server';
import { BATCH_BYTES_MAX, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { App } from '../http/hono-env.ts';
import { hostForUrl } from './host.ts';
import { NodeExchange } from './node-exchange.ts';
import { UnsentResponses } from './unsent.ts';

type Fetch = Parameters<typeof getRequestListener>[0];

/** Returns a listener that hands requests to the app through Hono's adapter. `errorHandler` gets what the adapter refuses. */
export function honoListener(app: App, errorHandler: (error: unknown) => Response): RequestListener {
  const unsent = new UnsentResponses(app.admission);
  const toApp: Fetch = (request, env) => {
    const { incoming, outgoing } = env as HttpBindings;
    return app.fetch(request, { incoming, outgoing, exchange: new NodeExchange(incoming, outgoing, unsent) });
  };
  const adapter = (fetch: Fetch, autoCleanupIncoming: boolean) =>
    // The name is for HTTP/1.0 requests without a Host header.
    getRequestListener(fetch, { hostname: 'localhost', errorHandler, autoCleanupIncoming });
  // Hono's cleanup closes a connection whose body has not ended 500 ms after the response, which suits an
  // oversized body. But a client that sends a valid body before it reads would get a reset instead of its
  // 429, so Node drains such bodies.
  const [forBounded, forUnbounded] = [adapter(toApp, false), adapter(toApp, true)];
  /** Only the adapter sees the other Host. The app compares the one that was sent with `Origin`. */
  const serveAs = (shown: string, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    const { host } = incoming.headers;
    incoming.headers.host = shown;
    const restoring: Fetch = (request, env) => {
      incoming.headers.host = host;
      return toApp(request, env);
    };
    return adapter(restoring, !isBounded(incoming))(incoming, outgoing);
  };
  return (incoming, outgoing) => {
    // The adapter refuses the segment `%2e%2e` itself. With plain dots, which mean the same, the key gets its own problem.
    incoming.url = incoming.url?.replaceAll(/%2e/gi, '.');
    const { host = '' } = incoming.headers;
    const shown = hostForUrl(host, incoming.url ?? '');
    if (shown === host) void (isBounded(incoming) ? forBounded : forUnbounded)(incoming, outgoing);
    else void serveAs(shown, incoming, outgoing);
  };
}

function isBounded({ headers, method }: IncomingMessage): boolean {
  const { 'content-length': length = '0', 'transfer-encoding': encoding } = headers;
  return encoding === undefined && Number(length) <= (method === 'POST' ? BATCH_BYTES_MAX : VALUE_BYTES_MAX);
}

import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import type { App } from '../src/http/mount.ts';
import { toResponse } from '../src/http/reply.ts';

/**
 * Makes `app.request()` hand the app Node's own request and response objects, as the server does, on a socket
 * that is never connected. A test or a simulation thus takes production's path without any I/O.
 */
export function inProcess(app: App): App {
  app.request = async (input, init) => {
    const request = new Request(typeof input === 'string' ? new URL(input, 'http://localhost') : input, init);
    const { pathname, search } = new URL(request.url);
    const incoming = new IncomingMessage(new Socket());
    incoming.method = request.method;
    incoming.url = pathname + search;
    incoming.headers = Object.fromEntries(request.headers);
    if (request.body !== null) {
      const body = Buffer.from(await request.arrayBuffer());
      incoming.headers['content-length'] ??= `${body.length}`;
      incoming.push(body);
    }
    incoming.complete = true;
    incoming.push(null);
    const outgoing = new ServerResponse(incoming);
    outgoing.assignSocket(incoming.socket);
    try {
      const reply = app.replyTo(incoming, outgoing);
      if (reply === undefined) return await app.fetch(request, { incoming, outgoing });
      return toResponse(await reply, request.method === 'HEAD');
    } finally {
      outgoing.emit('close');
    }
  };
  return app;
}

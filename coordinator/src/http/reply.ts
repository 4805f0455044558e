import type { Context } from 'hono';
import type { StatusCode } from 'hono/utils/http-status';

/** An HTTP response as plain data, before it becomes a `Response`. */
export interface Reply {
  readonly status: number;
  readonly headers: HeaderFields;
  /** A stream is sent as it is produced, and is cancelled if the client disconnects. */
  readonly body: string | Uint8Array | ReadableStream<Uint8Array> | null;
}

export function isStream(body: Reply['body']): body is ReadableStream<Uint8Array> {
  return body instanceof ReadableStream;
}

/** Returns 0 for a stream. */
export function lengthOf(body: Reply['body']): number {
  return isStream(body) ? 0 : (body?.length ?? 0);
}

export type HeaderFields = Record<string, string>;

export function jsonReply(status: number, value: unknown, headers: HeaderFields = {}): Reply {
  return { status, headers: { 'Content-Type': 'application/json', ...headers }, body: JSON.stringify(value) };
}

/** Returns a JSON reply that must not be cached. */
export function uncachedReply(status: number, value: unknown): Reply {
  return jsonReply(status, value, NO_STORE);
}

export const NO_STORE: HeaderFields = { 'Cache-Control': 'no-store' };

/**
 * Converts a reply, whose headers it adds to. Plain headers and a complete body keep `@hono/node-server` on its fast
 * path.
 */
export function toResponse(reply: Reply): Response {
  return new Response(reply.body as Body, { status: reply.status, headers: finalHeaders(reply) });
}

/** The same, with the headers that middleware has prepared in the context. */
export function toHonoResponse(c: Pick<Context, 'newResponse'>, reply: Reply): Response {
  return c.newResponse(reply.body as string | null, reply.status as StatusCode, finalHeaders(reply));
}

/** The length is stated, because Hono drops the body of a response to HEAD. */
function finalHeaders({ headers, body }: Reply): HeaderFields {
  // Otherwise Node would throw inside the adapter, which responds with plain text and raises no alarm.
  for (const name in headers)
    if (NOT_IN_HEADER.test(headers[name] as string)) throw new TypeError(`invalid character in ${name}`);
  if (body !== null && !isStream(body)) headers['Content-Length'] = `${Buffer.byteLength(body)}`;
  return headers;
}

type Body = ConstructorParameters<typeof Response>[0];

const NOT_IN_HEADER = /[^\t\x20-\x7e\x80-\xff]/;

/** An HTTP response as plain data, before it becomes a `Response`. */
export interface Reply {
  readonly status: number;
  readonly headers: HeaderFields;
  readonly body: string | Uint8Array | null;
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
 * Converts a reply to a `Response`. Plain headers and a complete body keep `@hono/node-server` on its fast
 * path: no Headers object, no stream, and a Content-Length. A HEAD response states the length of the omitted
 * body.
 */
export function toResponse(reply: Reply, isHead: boolean): Response {
  const { status, headers, body } = reply;
  if (!isHead || body === null)
    return new Response(body as string | Uint8Array<ArrayBuffer> | null, { status, headers });
  const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length;
  return new Response(null, { status, headers: { ...headers, 'Content-Length': `${length}` } });
}

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import { isStream, type Reply } from '../http/reply.ts';

/**
 * Returns whether a request may bypass Hono's adapter for Node. The adapter remains in charge of rejecting an
 * invalid Host or target, and of cutting off a body of unknown or excessive length.
 */
export function isOrdinary({ headers, url = '' }: IncomingMessage, bodyBytesMax: number): boolean {
  return (
    headers['transfer-encoding'] === undefined &&
    Number(headers['content-length'] ?? 0) <= bodyBytesMax &&
    PLAIN_HOST.test(headers.host ?? '') &&
    !url.includes('\\')
  );
}

const PLAIN_HOST = /^[a-z0-9._-]+(?::(?:[1-5]?\d{1,4}|6[0-4]\d{3}))?$/;

/** Sends a reply whose headers are its own. Node omits the body for HEAD. Only a stream returns a promise. */
export function send(outgoing: ServerResponse, { status, headers, body }: Reply): Promise<void> | undefined {
  if (body !== null && !isStream(body)) headers['Content-Length'] = `${Buffer.byteLength(body)}`;
  outgoing.writeHead(status, STATUS_CODES[status], headers);
  if (isStream(body)) return sendStream(outgoing, body);
  if (body === null) outgoing.end();
  else if (typeof body === 'string' || body.length > INLINE_BYTES_MAX) outgoing.end(body);
  else outgoing.end(Buffer.from(body.buffer, body.byteOffset, body.length).toString('latin1'), 'latin1');
  return undefined;
}

/** Rejects if the stream fails. A client that disconnects only cancels it. */
async function sendStream(outgoing: ServerResponse, body: ReadableStream<Uint8Array>): Promise<void> {
  if (outgoing.req.method === 'HEAD' || outgoing.req.socket.destroyed) {
    outgoing.end();
    return await body.cancel();
  }
  outgoing.flushHeaders();
  const reader = body.getReader();
  let resume: (() => void) | undefined;
  const closed = new Promise((resolve) => outgoing.once('close', resolve)).then(async () => {
    resume?.();
    return await reader.cancel();
  });
  outgoing.on('drain', () => resume?.());
  // `pipeline` would read ahead of the socket.
  const copy = async (): Promise<void> => {
    for (let read = await reader.read(); !read.done; read = await reader.read())
      if (!outgoing.write(read.value) && !outgoing.destroyed)
        await new Promise<void>((resolve) => (resume = resolve));
    outgoing.end();
  };
  await Promise.all([copy(), closed]);
}

/** Node joins a string to the headers and writes once. Bytes need a vectored write, which costs more to set up. */
const INLINE_BYTES_MAX = 4 * 1024;

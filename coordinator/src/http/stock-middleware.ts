import { BATCH_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { RouterRoute } from 'hono/types';
import type { HonoContext } from './hono-env.ts';
import type { HttpRequest } from './request.ts';

/*
 * Hono's own middleware prepares headers in the context, and reads the body through `c.req`. The API's handlers use
 * neither, because Web headers and streams are a good part of the cost of a get. So a request pays for them only if a handler on its path may need them.
 */

const lean = new WeakSet<object>();

/** Declares that a handler or middleware neither calls `c.header` before the response exists, nor reads `c.req`'s body. */
export function leanHandler<H extends object>(handler: H): H {
  lean.add(handler);
  return handler;
}

export function isLean(matched: readonly RouterRoute[]): boolean {
  for (const { handler } of matched) if (!lean.has(handler)) return false;
  return true;
}

/**
 * Lets `c.req` read the body through the request, which keeps the bytes for the handler and applies the budget. Hono's
 * own cache would not do: it keeps JSON as text, which has lost a byte order mark and any invalid UTF-8.
 */
export function shareBody({ req }: HonoContext, request: HttpRequest): void {
  const { url, method, headers, signal } = req.raw;
  const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    stream.enqueue(await request.body(BATCH_BYTES_MAX));
    stream.close();
  };
  // Without a buffer to fill, the stream reads nothing until a middleware does.
  const body = new ReadableStream({ pull }, { highWaterMark: 0 });
  // The console's tests check this file with the browser's types, which lack `duplex`.
  const init = { method, headers, signal, body, duplex: 'half' as const };
  req.raw = new Request(url, init);
}

import { assert } from '@circlet/shared/assert.ts';
import type { Tenant } from '../core/admission/tenant.ts';
import type { Reply } from './reply.ts';

/**
 * What handlers need of a request and its connection. The server implements it on Node's own objects, because a Web
 * `Request` has lost the dot segments of its path, knows nothing of a slow reader, and streams even a small body.
 */
export interface Exchange {
  /** The path and query, exactly as the client sent them. */
  readonly target: string;
  /** By lower-case name. Repeated headers are joined with ", ". */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly scheme: string;
  /** The peer's IP address, which may be a proxy's. */
  readonly address: string | undefined;
  readonly isDisconnected: boolean;
  /** Passes on the body's chunks until `onChunk` returns false. `onEnd` can be called again after the first time. */
  readBody(onChunk: (chunk: Uint8Array) => boolean, onEnd: (isComplete: boolean) => void): void;
  /** Calls the listener when the client disconnects, and perhaps when the response has been sent. */
  onClose(listener: () => void): void;
  disconnect(): void;
  /** Returns whether a finished response must be dropped, because too many bytes wait for slow clients. */
  isOverBudget(body: Reply['body'], request: { readonly tenant: Tenant }): boolean;
  /** Counts a body against the budget until it is sent, and returns the body to send. */
  hold(body: Reply['body'], request: { readonly tenant: Tenant }): Reply['body'];
  /** Disconnects clients that have stopped reading their responses, and returns whether there were any. */
  makeRoom(): boolean;
}

export const BODY_IS_UNREAD = 'a middleware reads the body through its context, and not from the connection';

/** A request without a socket, as from `app.request()`. Its signal stands for the connection. */
export function webExchange(request: Request): Exchange {
  const { url, headers, body, signal } = request;
  const { protocol, pathname, search } = new URL(url);
  const isChunked = body !== null && !headers.has('content-length');
  let isCutOff = false;
  const read = async (onChunk: (chunk: Uint8Array) => boolean): Promise<boolean> => {
    for await (const chunk of body ?? []) if (!onChunk(chunk)) return false;
    return true;
  };
  return {
    target: pathname + search,
    headers: { ...(isChunked && { 'transfer-encoding': 'chunked' }), ...Object.fromEntries(headers) },
    scheme: protocol.slice(0, -1),
    address: undefined,
    get isDisconnected() {
      return isCutOff || signal.aborted;
    },
    readBody: (onChunk, onEnd) => {
      assert(body?.locked !== true && !request.bodyUsed, BODY_IS_UNREAD);
      void read(onChunk).then(onEnd, () => onEnd(false));
    },
    onClose: (listener) => signal.addEventListener('abort', listener),
    disconnect: () => void (isCutOff = true),
    isOverBudget: () => false,
    hold: (unsent) => unsent,
    makeRoom: () => false,
  };
}

/** Returns the path of a request target, with its escapes and dot segments untouched. */
export function pathOf(target: string): string {
  const queryAt = target.indexOf('?');
  return queryAt < 0 ? target : target.slice(0, queryAt);
}

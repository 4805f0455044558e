import type { IncomingMessage, ServerResponse } from 'node:http';
import { assert } from '@circlet/shared/assert.ts';
import type { Tenant } from '../core/admission/tenant.ts';
import { BODY_IS_UNREAD, type Exchange } from '../http/exchange.ts';
import type { Reply } from '../http/reply.ts';
import type { UnsentResponses } from './unsent.ts';

/** The requests that wait for a 100 response before they send their bodies. */
export const expectingContinue = new WeakSet<IncomingMessage>();

/** A request on a socket of `node:http`, which Deno and Bun have too. */
export class NodeExchange implements Exchange {
  readonly target: string;
  private readonly incoming: IncomingMessage;
  private readonly outgoing: ServerResponse;
  private readonly unsent: UnsentResponses;

  constructor(incoming: IncomingMessage, outgoing: ServerResponse, unsent: UnsentResponses) {
    this.target = incoming.url ?? '';
    this.incoming = incoming;
    this.outgoing = outgoing;
    this.unsent = unsent;
  }

  get headers(): Exchange['headers'] {
    return this.incoming.headers;
  }

  get scheme(): string {
    return 'encrypted' in this.incoming.socket ? 'https' : 'http';
  }

  get address(): string | undefined {
    return this.incoming.socket.remoteAddress;
  }

  get isDisconnected(): boolean {
    // Node ends its side as soon as it has read the end of the client's, and destroys the socket only later.
    const { socket } = this.incoming;
    return socket.destroyed || socket.writableEnded || this.outgoing.destroyed;
  }

  /** It discards the rest of a refused body, so that the connection stays usable. */
  readBody(onChunk: (chunk: Uint8Array) => boolean, onEnd: (isComplete: boolean) => void): void {
    const { incoming } = this;
    assert(!incoming.readableDidRead, BODY_IS_UNREAD);
    const { 'content-length': length = '0', 'transfer-encoding': encoding } = incoming.headers;
    // Node ends a request without a body before it is read (`optimizeEmptyRequests`).
    if (incoming.readableEnded) return onEnd(Number(length) === 0 && encoding === undefined);
    // The connection closed while the request was queued, so no `close` event will follow.
    if (incoming.destroyed) return onEnd(false);
    // The headers have passed every check by now, so a client never sends a body that they would get refused.
    if (expectingContinue.has(incoming)) this.outgoing.writeContinue();
    const onClose = (): void => onEnd(false);
    incoming.on('data', onChunk);
    incoming.on('end', () => onEnd(true));
    incoming.on('error', onClose);
    incoming.on('close', onClose);
  }

  onClose(listener: () => void): void {
    this.outgoing.once('close', listener);
  }

  disconnect(): void {
    this.incoming.socket.destroy();
  }

  isOverBudget(body: Reply['body'], request: { readonly tenant: Tenant }): boolean {
    return this.unsent.isOverBudget(body, request, this.outgoing);
  }

  hold(body: Reply['body'], request: { readonly tenant: Tenant }): Reply['body'] {
    return this.unsent.hold(body, request, this.outgoing);
  }

  makeRoom(): boolean {
    return this.unsent.makeRoom();
  }
}

import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/**
 * Tracks the responses in progress on each connection. It keeps arrays, because a Map that gains and loses an
 * entry with every request allocates a new table almost as often.
 */
export class OpenResponses {
  private readonly bySocket = new WeakMap<Socket, ServerResponse[]>();

  add(socket: Socket, outgoing: ServerResponse): void {
    const responses = this.bySocket.get(socket) ?? this.track(socket);
    responses.push(outgoing);
    outgoing.on('close', () => {
      const at = responses.indexOf(outgoing);
      if (at === 0) responses.shift();
      else if (at > 0) responses.splice(at, 1);
    });
  }

  /** Returns whether a request that has fully arrived on the connection still awaits its response. */
  isAwaited(socket: Socket): boolean {
    return (
      this.bySocket.get(socket)?.some(({ req, writableEnded }) => req.complete && !writableEnded) ?? false
    );
  }

  private track(socket: Socket): ServerResponse[] {
    const responses: ServerResponse[] = [];
    this.bySocket.set(socket, responses);
    return responses;
  }
}

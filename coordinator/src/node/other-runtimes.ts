import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** Where Deno and Bun differ from Node (docs/reference/runtimes.md#deno-and-bun). */
export const IS_DENO = 'deno' in process.versions;
export const IS_NODE = !IS_DENO && !('bun' in process.versions);

interface Bounds {
  readonly headersTimeoutMs: number;
  readonly requestTimeoutMs: number;
  readonly keepAliveTimeoutMs: number;
  readonly connectionsMax: number;
}

/**
 * Closes connections that are idle, too slow or over the limit, in place of the server's options. Deno counts
 * `headersTimeout` from the start of the connection and never resets it, so it would close a busy connection in the
 * middle of a write.
 */
export function enforceBounds(server: Server, bounds: Bounds): void {
  const connections = new Map<Socket, Connection>();
  const connectionOf = (socket: Socket): Connection => {
    const known = connections.get(socket);
    if (known !== undefined) return known;
    const connection = new Connection(socket, bounds);
    connections.set(socket, connection);
    socket.once('close', () => connections.delete(socket));
    return connection;
  };
  // A TLS server's requests arrive on a different socket from the one in its `connection` event.
  server.on('addContext' in server ? 'secureConnection' : 'connection', (socket: Socket) => {
    if (connections.size < bounds.connectionsMax) {
      connectionOf(socket);
    } else {
      socket.destroy();
      server.emit('drop');
    }
  });
  server.prependListener('request', (incoming, outgoing) => {
    if (!incoming.socket.destroyed) connectionOf(incoming.socket).serve(incoming, outgoing);
  });
}

class Connection {
  private readonly socket: Socket;
  private readonly bounds: Bounds;
  private requests = 0;
  private idle: NodeJS.Timeout;

  constructor(socket: Socket, bounds: Bounds) {
    this.socket = socket;
    this.bounds = bounds;
    this.idle = this.closeAfter(bounds.headersTimeoutMs);
    socket.once('close', () => clearTimeout(this.idle));
  }

  serve(incoming: IncomingMessage, outgoing: ServerResponse): void {
    clearTimeout(this.idle);
    this.requests++;
    const { 'content-length': length = '0', 'transfer-encoding': encoding } = incoming.headers;
    const hasBody = length !== '0' || encoding !== undefined;
    const slowBody = hasBody
      ? this.closeAfter(this.bounds.requestTimeoutMs, () => !incoming.complete)
      : undefined;
    outgoing.once('close', () => {
      clearTimeout(slowBody);
      this.requests--;
      if (this.requests === 0 && !this.socket.destroyed)
        this.idle = this.closeAfter(this.bounds.keepAliveTimeoutMs);
    });
  }

  private closeAfter(ms: number, isDue = (): boolean => true): NodeJS.Timeout {
    return setTimeout(() => isDue() && this.socket.destroy(), ms).unref();
  }
}

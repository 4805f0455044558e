import { once } from 'node:events';
import http from 'node:http';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';

/** A request as the proxy received it. */
export interface SeenRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface Reply {
  readonly status: number;
  readonly headers: http.OutgoingHttpHeaders;
  readonly body: Buffer;
  /** An event stream, which takes the place of the body. */
  readonly stream?: http.IncomingMessage;
}

/**
 * Decides what the client receives. `forward` passes the request to the cluster. `'drop'` closes the
 * connection without a response.
 */
export type Fault = (forward: () => Promise<Reply>) => Promise<Reply | 'drop'>;

/** Forwards requests to a real listener, records them, and lets a test drop, delay or replace a response. */
export class FaultProxy {
  readonly seen: SeenRequest[] = [];
  /** Chooses the fault for each request. Without one, the request is forwarded. */
  fault: (request: SeenRequest) => Fault | undefined | Promise<Fault | undefined> = () => undefined;
  /** Makes the proxy forward event streams, each through this function. Without it, they get a 501. */
  relay: ((chunks: AsyncIterable<Buffer>) => AsyncIterable<Buffer>) | undefined;
  /** How many requests the cluster has answered. */
  forwarded = 0;
  url = '';
  target: string;
  readonly #agent = new http.Agent({ keepAlive: true });
  readonly #pending = new Set<Promise<unknown>>();
  readonly #server = http.createServer((request, response) => void this.#serve(request, response));

  private constructor(target: string) {
    this.target = target;
  }

  static async start(target: string): Promise<FaultProxy> {
    const proxy = new FaultProxy(target);
    proxy.url = await listen(proxy.#server);
    return proxy;
  }

  /** Gives the next requests one fault each, in order. Later requests are forwarded. */
  next(...faults: readonly (Fault | undefined)[]): void {
    const queue = [...faults];
    this.fault = () => queue.shift();
  }

  /** The same for the requests with this method. */
  failNext(method: string, ...faults: readonly Fault[]): void {
    const queue = [...faults];
    this.fault = (request) => (request.method === method ? queue.shift() : undefined);
  }

  /** Closes the connections of all clients. */
  cut(): void {
    this.#server.closeAllConnections();
  }

  sent(method: string): SeenRequest[] {
    return this.seen.filter((request) => request.method === method);
  }

  /** Each request as `METHOD path` and its JSON body. */
  calls(): [string, unknown][] {
    return this.seen.map(({ method, path, body }) => [
      `${method} ${path}`,
      body.length === 0 ? undefined : JSON.parse(body.toString()),
    ]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
    await Promise.all(this.#pending);
    this.#agent.destroy();
  }

  async #serve(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { method = '', url = '', headers } = request;
    const [path = '', query = ''] = url.split('?');
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    // A request that its sender abandons never ends, and is not forwarded.
    await new Promise((resolve) => request.on('end', resolve));
    const seen = { method, path, query: new URLSearchParams(query), headers, body: Buffer.concat(chunks) };
    this.seen.push(seen);
    const forward = async (): Promise<Reply> => {
      const pending = this.#forward(url, seen);
      this.#pending.add(pending);
      const reply = await pending.finally(() => this.#pending.delete(pending));
      if (response.closed) reply.stream?.destroy();
      else response.on('close', () => reply.stream?.destroy());
      return reply;
    };
    const fault = await this.fault(seen);
    const reply = await (fault?.(forward) ?? forward());
    if (reply === 'drop') request.socket.destroy();
    else if (reply.stream !== undefined && this.relay !== undefined) {
      response.writeHead(reply.status, reply.headers).flushHeaders();
      await pipeline(this.relay(reply.stream), response).catch(() => request.socket.destroy());
    } else response.writeHead(reply.status, reply.headers).end(reply.body);
  }

  async #forward(path: string, { method, headers, body }: SeenRequest): Promise<Reply> {
    const { hostname, port } = new URL(this.target);
    const incoming = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const options = { hostname, port, path, method, headers, agent: this.#agent };
      http.request(options, resolve).on('error', reject).end(body);
    });
    const { 'content-length': _length, 'transfer-encoding': _encoding, ...kept } = incoming.headers;
    // A stream has no end to wait for.
    if (incoming.headers['content-type']?.startsWith('text/event-stream')) {
      if (this.relay !== undefined)
        return { status: 200, headers: kept, body: Buffer.alloc(0), stream: incoming };
      incoming.destroy();
      return { status: 501, headers: {}, body: Buffer.from('This proxy forwards no streams.') };
    }
    const reply = { status: incoming.statusCode ?? 0, headers: kept, body: await buffer(incoming) };
    this.forwarded++;
    return reply;
  }
}

/** The request never reaches the cluster. */
export const drop: Fault = async () => 'drop';

/** The request gets no response, and its connection stays open. */
export const silence: Fault = async () => await new Promise(() => undefined);

/** Responds in place of the cluster: with JSON, or with a string as an HTML page. */
export function respond(status: number, body: unknown = '', headers: http.OutgoingHttpHeaders = {}): Fault {
  const isPage = typeof body === 'string';
  return async () => ({
    status,
    headers: { 'content-type': isPage ? 'text/html' : 'application/json', ...headers },
    body: Buffer.from(isPage ? body : JSON.stringify(body)),
  });
}

/** Lets the cluster carry the request out, and only then applies the fault. */
export function afterForwarding(fault: Fault): Fault {
  return async (forward) => {
    await forward();
    return await fault(forward);
  };
}

/** The cluster carries the request out, and the connection closes without a response. */
export const loseResponse = afterForwarding(drop);

/** The connection closes before the last byte of the response. */
export const cutResponse: Fault = async (forward) => {
  const { status, headers, body } = await forward();
  return {
    status,
    headers: { ...headers, 'content-length': body.length, connection: 'close' },
    body: body.subarray(0, -1),
  };
};

/** Changes the headers that the cluster responded with. */
export function withHeaders(headers: http.OutgoingHttpHeaders): Fault {
  return async (forward) => {
    const reply = await forward();
    return { ...reply, headers: { ...reply.headers, ...headers } };
  };
}

/** Changes the JSON that the cluster responded with. */
export function edit<T>(change: (document: T) => T): Fault {
  return async (forward) => {
    const reply = await forward();
    return { ...reply, body: Buffer.from(JSON.stringify(change(JSON.parse(reply.body.toString())))) };
  };
}

/** Listens on a free port of the loopback interface, and returns the URL. */
export async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/**
 * A URL at which nothing listens. Its port is one end of an idle connection, because a free port could go to the server of
 * another test.
 */
export async function deadUrl(): Promise<string> {
  const server = createServer((accepted) => accepted.unref());
  const port = Number(new URL(await listen(server)).port);
  const socket = connect({ host: '127.0.0.1', port, localAddress: '127.0.0.1' });
  await Promise.all([once(socket, 'connect'), once(server, 'connection')]);
  server.close();
  return `http://127.0.0.1:${socket.unref().localPort}`;
}

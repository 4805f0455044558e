import {
  createServer,
  type IncomingMessage,
  type Server,
  type ServerOptions,
  type ServerResponse,
  STATUS_CODES,
} from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { promisify } from 'node:util';
import { getRequestListener, RequestError } from '@hono/node-server';
import { newTraceId } from '@circlet/otel/traces/span.ts';
import { assert } from '@circlet/shared/assert.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { BATCH_BYTES_MAX, TIMEOUT_MS_MAX, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { App } from '../http/mount.ts';
import { problemOf } from '../service/problems.ts';
import { problemReply, type ProblemWithHeaders } from '../http/problem-response.ts';
import { type HeaderFields, type Reply, toResponse } from '../http/reply.ts';
import { continueSenders } from '../http/parse/request-body.ts';
import { RequestCount } from '../service/request-count.ts';
import { enforceBounds, IS_BUN, IS_NODE, joinRepeatedHeaders } from './other-runtimes.ts';
import { RequestPacer } from './request-pacer.ts';
import { TRACE_HEADER, traceIdOf } from '../http/parse/trace-id.ts';
import { HEAD_TOO_LARGE, type ParserError, unparsed } from './unparsed.ts';

/**
 * The application on a socket. Node's defaults wait five minutes for a request and take any number of connections; here
 * everything that a client could hold open or send without end has a bound.
 */
export interface ServeOptions {
  readonly host: string;
  /** 0 for any free one. */
  readonly port: number;
  readonly log: (notice: LogEvent) => void;
  readonly bounds?: Partial<ServerBounds>;
  /** Of the pod behind the application. */
  readonly requests?: RequestCount;
  /** Undefined: what is said is not encrypted. */
  readonly tls?: Tls | undefined;
}

/** In PEM. */
export interface Tls {
  readonly cert: string;
  readonly key: string;
}

export interface ServerBounds {
  /** From the first byte of a connection, or the last answer on it, to the end of a request's head. */
  readonly headersTimeoutMs: number;
  /** The same to the end of its body: a value of the largest size at 38 KB/s. */
  readonly requestTimeoutMs: number;
  /** A connection without a request. Longer than the minute after which load balancers let go: they must be first. */
  readonly keepAliveTimeoutMs: number;
  /** Neither side sends anything: a client that does not read its answer, which is held for it. Above any request's timeout. */
  readonly silenceTimeoutMs: number;
  /** How often the timeouts above are looked at. */
  readonly checkIntervalMs: number;
  readonly connectionsMax: number;
  readonly headBytesMax: number;
  /** Headers of a request. */
  readonly headersMax: number;
}

export const DEFAULT_SERVER_BOUNDS: ServerBounds = {
  headersTimeoutMs: 10_000,
  requestTimeoutMs: 14_000,
  keepAliveTimeoutMs: 65_000,
  silenceTimeoutMs: TIMEOUT_MS_MAX + 15_000,
  checkIntervalMs: 1_000,
  connectionsMax: 4_096,
  headBytesMax: 16 * 1024,
  headersMax: 256,
};

export interface HttpServer {
  readonly port: number;
  /** Takes no new connection, lets requests finish, then closes; what is still open after `graceMs` is cut. */
  close(graceMs: number): Promise<void>;
  /** How many are open. For tests: Bun cannot tell. */
  connections(): Promise<number>;
}

export function serveHttp(app: App, options: ServeOptions): Promise<HttpServer> {
  const bounds = { ...DEFAULT_SERVER_BOUNDS, ...options.bounds };
  const { tls } = options;
  const server =
    tls === undefined
      ? createServer(nodeOptions(bounds))
      : createSecureServer({
          ...nodeOptions(bounds),
          ...tls,
          minVersion: 'TLSv1.2',
          handshakeTimeout: bounds.headersTimeoutMs / 2,
        });
  server.timeout = bounds.silenceTimeoutMs;
  server.maxConnections = bounds.connectionsMax;
  // Counted below instead: some versions of Node drop what exceeds their maximum in silence, an If-Match maybe.
  server.maxHeadersCount = 0;
  listenTo(server, app, options, bounds);
  if (!IS_NODE) enforceBounds(server, bounds);
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    // Beyond Node's backlog of 511 the kernel drops connection attempts, and clients repeat them after 1, 3, 7 and 15 seconds.
    server.listen(
      { port: options.port, host: options.host, backlog: Math.max(511, bounds.connectionsMax) },
      () => {
        server.off('error', reject);
        resolve({
          port: portOf(server),
          close: (graceMs) => close(server, graceMs),
          connections: () => promisify(server.getConnections.bind(server))(),
        });
      },
    );
  });
}

function portOf(server: Server): number {
  const address = server.address();
  assert(address !== null && typeof address === 'object', 'a server that listens on TCP has a port');
  return address.port;
}

function nodeOptions(bounds: ServerBounds): ServerOptions {
  return {
    headersTimeout: IS_NODE ? bounds.headersTimeoutMs : 0,
    requestTimeout: IS_NODE ? bounds.requestTimeoutMs : 0,
    keepAliveTimeout: bounds.keepAliveTimeoutMs,
    connectionsCheckingInterval: bounds.checkIntervalMs,
    maxHeaderSize: bounds.headBytesMax,
    insecureHTTPParser: false,
    // Checked below: Node's own answer has no body.
    requireHostHeader: false,
  };
}

function listenTo(server: Server, app: App, options: ServeOptions, bounds: ServerBounds): void {
  const { log } = options;
  /** What never became a request of the application: told, logged, and the last on its connection. */
  const refuse = ({ problem, headers }: ProblemWithHeaders, cause: string, traceparent?: string): Reply => {
    const traceId = traceIdOf(traceparent) ?? newTraceId();
    log({ level: 'info', event: 'http_malformed', fields: { code: problem.code, cause, traceId } });
    return problemReply(problem, traceId, { ...headers, [TRACE_HEADER]: traceId, Connection: 'close' });
  };
  const listenerOf = (autoCleanupIncoming: boolean) =>
    getRequestListener(app.fetch, {
      // What HTTP/1.0 does not say.
      hostname: 'localhost',
      errorHandler: (error) => toResponse(refuse(unserved(error, log), 'target'), false, true),
      autoCleanupIncoming,
    });
  // Hono's cleanup closes a connection whose body has not ended 500 ms after the response. That is right for a body over its limit. A
  // client that sends a permitted body before it reads would get a reset in place of its 429, so Node drains that one.
  const [forBounded, forUnbounded] = [listenerOf(false), listenerOf(true)];
  /** What is answered on a connection at this moment. */
  const open = new WeakMap<Socket, Map<IncomingMessage, ServerResponse>>();
  const pacer = new RequestPacer(options.requests ?? new RequestCount(Number.POSITIVE_INFINITY));
  server.on('connection', () => pacer.accepted());
  server.on('request', (incoming, outgoing) => {
    const { socket } = incoming;
    if (IS_BUN) joinRepeatedHeaders(incoming);
    const answers = open.get(socket) ?? new Map<IncomingMessage, ServerResponse>();
    open.set(socket, answers.set(incoming, outgoing));
    outgoing.once('close', () => answers.delete(incoming));
    const refused = refusalOf(incoming, bounds);
    if (refused === undefined) {
      const bytesMax = incoming.method === 'POST' ? BATCH_BYTES_MAX : VALUE_BYTES_MAX;
      const listener = Number(incoming.headers['content-length']) <= bytesMax ? forBounded : forUnbounded;
      pacer.pass(() => void listener(incoming, outgoing));
    } else {
      const reply = refuse(refused.answer, refused.cause, incoming.headers['traceparent']?.toString());
      outgoing.writeHead(reply.status, measured(reply)).end(reply.body);
    }
  });
  server.on('checkContinue', (incoming, outgoing) => {
    // Node ends a connection whose client was not invited: nobody knows whether the body will come.
    continueSenders.set(incoming, () => outgoing.writeContinue());
    server.emit('request', incoming, outgoing);
  });
  // Whoever expects something that we do not know gets an answer all the same (RFC 9110, section 10.1.1).
  server.on('checkExpectation', (incoming, outgoing) => server.emit('request', incoming, outgoing));
  // Before it is taken for a client's error: nothing can be said to who has not shaken hands.
  server.prependListener('tlsClientError', (_: Error, socket: Socket) => socket.destroy());
  server.on('clientError', (error: ParserError, socket: Socket) => {
    // What we said of the rest would be taken for the answer to a request that is under way, and may have been a write.
    const isOwed = [...(open.get(socket) ?? [])].some(
      ([{ complete }, { writableEnded }]) => complete && !writableEnded,
    );
    if (IS_BUN) {
      // Bun answers by itself, without a body: this only logs.
      refuse(unparsed(error), error.code ?? 'unknown');
    } else if (error.code !== 'ECONNRESET' && socket.writable && !isOwed) {
      socket.write(rawResponse(refuse(unparsed(error), error.code ?? 'unknown')));
      socket.destroySoon();
    } else {
      socket.destroy();
    }
  });
  server.on('drop', () => {
    pacer.accepted();
    const fields = { connectionsMax: bounds.connectionsMax };
    log({ level: 'warn', event: 'http_connection_dropped', fields });
  });
}

/** What Node's parser lets through and HTTP does not. */
function refusalOf(
  { rawHeaders, headers, httpVersion }: IncomingMessage,
  { headersMax }: ServerBounds,
): { readonly answer: ProblemWithHeaders; readonly cause: string } | undefined {
  if (rawHeaders.length > headersMax * 2) return { answer: HEAD_TOO_LARGE, cause: 'headers' };
  if (headers.host === undefined && httpVersion === '1.1') return { answer: NO_HOST, cause: 'host' };
  return undefined;
}

const NO_HOST: ProblemWithHeaders = {
  problem: { code: 'bad_request', detail: 'A request in HTTP/1.1 has to have a Host header.' },
  headers: {},
};

/** A target or Host of which no URL can be made. Anything else that gets here is our bug. */
function unserved(error: unknown, log: ServeOptions['log']): ProblemWithHeaders {
  if (error instanceof RequestError) {
    return {
      problem: { code: 'bad_request', detail: 'The request target or Host is not valid.' },
      headers: {},
    };
  }
  log({
    level: 'alarm',
    event: 'http_failed',
    fields: { stack: error instanceof Error ? `${error.stack}` : '' },
  });
  return { problem: problemOf({ code: 'internal', outcome: 'unknown' }, 'write'), headers: {} };
}

/** There is no ServerResponse for a request that could not be parsed. */
function rawResponse(reply: Reply): string {
  const { status, body } = reply;
  const fields = Object.entries(measured(reply)).map(([name, value]) => `${name}: ${value}\r\n`);
  return `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${fields.join('')}\r\n${textOf(body)}`;
}

function measured({ headers, body }: Reply): HeaderFields {
  return { ...headers, 'Content-Length': `${Buffer.byteLength(textOf(body))}` };
}

function textOf(body: Reply['body']): string {
  return typeof body === 'string' ? body : '';
}

function close(server: Server, graceMs: number): Promise<void> {
  return new Promise((resolve) => {
    // A connection that was busy when the server closed becomes idle when its answer is out, and is closed then.
    const sweep = setInterval(() => server.closeIdleConnections(), SWEEP_MS);
    const closed = (): void => {
      clearInterval(sweep);
      clearTimeout(cut);
      resolve();
    };
    const cut = setTimeout(() => {
      server.closeAllConnections();
      // Bun waits for ever for a request whose socket the server has destroyed.
      if (IS_BUN) closed();
    }, graceMs);
    server.close(closed);
  });
}

const SWEEP_MS = 20;

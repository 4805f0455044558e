import type * as Http from 'node:http';
import { onAbort } from './abort.ts';
import {
  concat,
  RESPONSE_BYTES_MAX,
  reasonOf,
  TOO_LARGE,
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from './transport.ts';

/**
 * `node:http`, which takes less CPU than Node's `fetch` (`npm run bench:client`) and knows whether a failed request was
 * sent. The modules come from `process.getBuiltinModule`, so bundlers see no import. Undefined in other runtimes, whose
 * `node:http` is an emulation, and before Node 20.16.
 */
export function nodeTransport(): Transport | undefined {
  const host: { process?: Partial<NodeJS.Process>; navigator?: { userAgent?: string } } = globalThis;
  const isNode = host.navigator?.userAgent?.startsWith('Node.js') ?? true;
  const load = host.process?.getBuiltinModule;
  if (!isNode || load === undefined) return undefined;
  return (ofProcess ??= { send: (request) => send(targetOf(request.base, load), request) });
}

let ofProcess: Transport | undefined;

interface Target {
  readonly request: typeof Http.request;
  readonly agent: Http.Agent;
  readonly url: URL;
}

/** All clients of a process share the connections. Idle ones do not keep the process alive, so nothing has to be closed. */
const agents = new Map<string, Http.Agent>();

/** Below the coordinator's 65 s, so that the client closes an idle connection first. */
const IDLE_MS = 30_000;

/** A host that drops packets never refuses the connection, and another coordinator can answer long before the timeout. */
const CONNECT_MS_MAX = 3_000;

function targetOf(base: string, load: NodeJS.Process['getBuiltinModule']): Target {
  const url = new URL(base);
  const { Agent, request } = url.protocol === 'https:' ? load('node:https') : load('node:http');
  const agent = agents.get(url.protocol) ?? new Agent({ keepAlive: true, timeout: IDLE_MS });
  agents.set(url.protocol, agent);
  return { request, agent, url };
}

function send(
  { request, agent, url }: Target,
  { method, path, headers, body, timeoutMs, signal }: TransportRequest,
): Promise<TransportResponse> {
  return new Promise((resolve, reject) => {
    const outgoing = request({
      agent,
      method,
      hostname: url.hostname.replace(/^\[|\]$/g, ''),
      port: url.port,
      path: url.pathname === '/' ? path : url.pathname + path,
      headers: body === undefined ? headers : { ...headers, 'content-length': body.length },
      // A context of 12 KiB and 4 KiB of metadata exceed the default.
      maxHeaderSize: 64 * 1024,
    });
    let connected = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let unsubscribe: (() => void) | undefined;
    const finish = (): void => {
      clearTimeout(timer);
      timer = undefined;
      unsubscribe?.();
    };
    const fail = (reason: string, silentMs?: number): void => {
      finish();
      outgoing.destroy();
      reject(new TransportError(reason, connected, silentMs));
    };
    const onError = ({ code, message }: NodeJS.ErrnoException): void =>
      fail(code === undefined ? message : (reasonOf(code) ?? `${message || 'failed'} (${code})`));
    const expect = (what: string, ms: number): void => {
      clearTimeout(timer);
      timer = setTimeout(() => fail(`no ${what} within ${ms} ms`, connected ? ms : undefined), ms);
    };
    const onConnected = (): void => {
      connected = true;
      expect('response', timeoutMs);
    };

    outgoing.on('error', onError);
    // The time of a slow upload does not count against the wait for the response.
    outgoing.on('finish', () => connected && timer?.refresh());
    outgoing.on('socket', (socket) => {
      if (!socket.connecting) return onConnected();
      expect('connection', Math.min(CONNECT_MS_MAX, timeoutMs));
      socket.once(url.protocol === 'https:' ? 'secureConnect' : 'connect', onConnected);
    });
    outgoing.on('response', (incoming) => {
      const chunks: Uint8Array[] = [];
      let bytes = 0;
      incoming.on('error', onError);
      incoming.on('data', (chunk: Uint8Array) => {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > RESPONSE_BYTES_MAX) fail(TOO_LARGE);
        else timer?.refresh();
      });
      incoming.on('end', () => {
        finish();
        // Node gives a list only for Set-Cookie.
        const { 'set-cookie': _cookies, ...fields } = incoming.headers;
        resolve({
          status: incoming.statusCode ?? 0,
          headers: fields as Record<string, string>,
          body: concat(chunks),
        });
      });
    });
    outgoing.end(body);
    unsubscribe = onAbort(signal, () => fail('aborted'));
  });
}

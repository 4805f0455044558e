import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { type ClusterOptions, startCluster, type TestCluster } from '@circlet/cluster/testing.ts';
import { afterAll, onTestFinished } from 'vitest';
import { CircletError } from '../src/index.ts';

/** A real cluster for all tests of a file. */
export async function clusterForFile(options?: ClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster(options);
  afterAll(() => cluster.stop());
  return cluster;
}

export async function clusterForTest(options?: ClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

export const QUICK_RETRY = { baseDelayMs: 1, maxDelayMs: 4 };

let buckets = 0;
export const newBucket = (): string => `bucket-${buckets++}`;

export const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

export async function failureOf(call: Promise<unknown>): Promise<CircletError> {
  const error = await call.then(
    () => new Error('the call succeeded'),
    (thrown: unknown) => thrown,
  );
  if (error instanceof CircletError) return error;
  throw error;
}

export interface SeenRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

/** What the proxy does with a request instead of passing it and its response on. */
export type Fault =
  | 'lose-response'
  | 'hold-response'
  | 'cut-response'
  | { readonly status: number; readonly headers?: Record<string, string>; readonly body?: string };

export interface Proxy {
  url: string;
  target: string;
  readonly seen: SeenRequest[];
  fault: (request: SeenRequest) => Fault | undefined | Promise<Fault | undefined>;
  /** Runs when the target has responded, before that response is lost. */
  beforeLoss?: (request: SeenRequest) => Promise<void>;
  /** Applies these faults to the next requests with this method, one each. */
  failNext(method: string, ...faults: Fault[]): void;
}

/** A forwarding proxy for the current test. */
export async function proxyTo(target: string): Promise<Proxy> {
  const proxy: Proxy = {
    url: '',
    target,
    seen: [],
    fault: () => undefined,
    failNext(method, ...faults) {
      proxy.fault = (seen) => (seen.method === method ? faults.shift() : undefined);
    },
  };
  const handle = async (incoming: IncomingMessage, outgoing: ServerResponse): Promise<unknown> => {
    const { method = '', url: path = '', headers } = incoming;
    const body = await buffer(incoming);
    const seen = { method, path, headers, body: body.toString() };
    proxy.seen.push(seen);
    const fault = await proxy.fault(seen);
    if (typeof fault === 'object') return outgoing.writeHead(fault.status, fault.headers).end(fault.body);
    const forwarded = request(proxy.target, { method, path, headers }).end(body);
    const [response] = (await once(forwarded, 'response')) as [IncomingMessage];
    const content = await buffer(response);
    if (fault === 'lose-response') {
      await proxy.beforeLoss?.(seen);
      return outgoing.destroy();
    }
    if (fault === 'hold-response') return undefined;
    outgoing.writeHead(response.statusCode ?? 0, response.headers);
    if (fault === 'cut-response') return outgoing.write(content.subarray(0, -1), () => outgoing.destroy());
    return outgoing.end(content);
  };
  const server = createServer((incoming, outgoing) => void handle(incoming, outgoing));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  proxy.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return proxy;
}

/** A URL at which nothing listens. */
export async function deadUrl(): Promise<string> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return `http://127.0.0.1:${port}`;
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

export const union = (lists: number[][]): number[] => [...new Set(lists.flat())].toSorted((a, b) => a - b);
export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

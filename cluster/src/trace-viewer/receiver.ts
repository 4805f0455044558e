import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { TraceStore } from './trace-store.ts';

/** Takes traces on loopback, as a collector would: OTLP over HTTP in JSON, and nothing else. */
export interface Receiver {
  /** For `OTEL_EXPORTER_OTLP_ENDPOINT`. */
  readonly endpoint: string;
  close(): void;
}

export async function startReceiver(store: Pick<TraceStore, 'take'>): Promise<Receiver> {
  const server = createServer((request, response) => {
    // A web page cannot send JSON to another origin without asking first.
    const isJson = request.headers['content-type']?.startsWith('application/json') === true;
    if (request.method !== 'POST' || request.url !== '/v1/traces' || !isJson) {
      response.writeHead(404).end();
      return;
    }
    const answer = (status: number) =>
      response.writeHead(status, { 'content-type': 'application/json' }).end('{}');
    json(request)
      .then((body) => store.take(body))
      .then(() => answer(200))
      .catch(() => answer(400));
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(0, '127.0.0.1', resolve);
  });
  server.unref();
  return {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

/** What a pod's environment has to say to send its traces there, every one of them and soon. */
export function exportTo({ endpoint }: Pick<Receiver, 'endpoint'>): Readonly<Record<string, string>> {
  return {
    OTEL_EXPORTER_OTLP_ENDPOINT: endpoint,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
    OTEL_BSP_SCHEDULE_DELAY: '200',
  };
}

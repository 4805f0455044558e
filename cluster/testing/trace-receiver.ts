import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { ReceivedTraces } from './received-traces.ts';

/** A minimal trace collector on loopback. It accepts only OTLP over HTTP in JSON. */
export interface Receiver {
  /** For `OTEL_EXPORTER_OTLP_ENDPOINT`. */
  readonly endpoint: string;
  close(): void;
}

export async function startReceiver(store: Pick<ReceivedTraces, 'take'>): Promise<Receiver> {
  const server = createServer((request, response) => {
    const isJson = request.headers['content-type']?.startsWith('application/json') === true;
    if (request.method !== 'POST' || request.url !== '/v1/traces' || !isJson) {
      response.writeHead(404).end();
      return;
    }
    const respond = (status: number) =>
      response.writeHead(status, { 'content-type': 'application/json' }).end('{}');
    json(request)
      .then((body) => store.take(body))
      .then(() => respond(200))
      .catch(() => respond(400));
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

/** Returns the environment variables that make a pod export its traces to the receiver with little delay. */
export function exportTo({ endpoint }: Pick<Receiver, 'endpoint'>): Readonly<Record<string, string>> {
  return {
    OTEL_EXPORTER_OTLP_ENDPOINT: endpoint,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
    OTEL_BSP_SCHEDULE_DELAY: '200',
  };
}

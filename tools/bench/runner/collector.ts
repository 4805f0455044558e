import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

export interface Collector {
  /** The traces that have arrived. An SDK that dropped spans would look cheap without this count. */
  traces: number;
  /** The environment in which a pod traces this share of the requests. */
  envOf(ratio: number): Readonly<Record<string, string>>;
}

/** Starts a receiver of traces that only counts them. It ends with `running`. */
export async function startCollector(running: AsyncDisposableStack): Promise<Collector> {
  // Connections stay open, as with real collectors. Node's default of five seconds would close them between
  // any two exports.
  const server = createServer({ keepAliveTimeout: 60_000 }, (request, response) => {
    buffer(request).then(
      (protobuf) => {
        collector.traces += protobuf.toString('latin1').split('http.request.method').length - 1;
        return response.end();
      },
      () => response.destroy(),
    );
  });
  const collector: Collector = {
    traces: 0,
    envOf: (ratio) => ({
      OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
      OTEL_TRACES_SAMPLER_ARG: String(ratio),
    }),
  };
  await once(running.use(server).listen(0, '127.0.0.1'), 'listening');
  return collector;
}

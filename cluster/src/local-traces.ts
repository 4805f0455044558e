import { exportTo, startReceiver } from './trace-viewer/receiver.ts';
import { TraceStore } from './trace-viewer/trace-store.ts';
import { tracesPage } from './trace-viewer/traces-page.ts';
import { startTraces } from '@circlet/otel/traces/start-traces.ts';

/** `npm start -- --traces`: loaded only then. */
export interface LocalTraces {
  /** Of the page; undefined when the traces go elsewhere. */
  readonly page: (() => string) | undefined;
}

/** Every request is traced. Where the environment names no collector, the traces are kept in this process, for a page. */
export async function startLocalTraces(env: NodeJS.ProcessEnv = process.env): Promise<LocalTraces> {
  const isTaken = ['OTEL_EXPORTER_OTLP_ENDPOINT', 'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'].some(
    (name) => (env[name] ?? '') !== '',
  );
  const store = isTaken ? undefined : new TraceStore();
  if (store !== undefined) Object.assign(env, exportTo(await startReceiver(store)));
  await startTraces(env);
  return { page: store && (() => tracesPage(store)) };
}

import { exportTo, startReceiver } from './trace-viewer/receiver.ts';
import { TraceStore } from './trace-viewer/trace-store.ts';
import { tracesPage } from './trace-viewer/traces-page.ts';
import { startTraces } from '@circlet/otel/traces/start-traces.ts';

/** Tracing for `npm start -- --traces`. This module is loaded only with that flag. */
export interface LocalTraces {
  /** Renders the traces page. Undefined when the traces go to an external collector. */
  readonly page: (() => string) | undefined;
}

/**
 * Traces every request. If the environment names no collector, this process keeps the traces and shows them
 * on a page.
 */
export async function startLocalTraces(env: NodeJS.ProcessEnv = process.env): Promise<LocalTraces> {
  const hasCollector = ['OTEL_EXPORTER_OTLP_ENDPOINT', 'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'].some(
    (name) => (env[name] ?? '') !== '',
  );
  const store = hasCollector ? undefined : new TraceStore();
  if (store !== undefined) Object.assign(env, exportTo(await startReceiver(store)));
  await startTraces(env);
  return { page: store && (() => tracesPage(store)) };
}

import { exportTo, startReceiver } from './trace-viewer/receiver.ts';
import { type StoredSpan, TraceStore } from './trace-viewer/trace-store.ts';
import { startTraces } from '@circlet/otel/traces/start-traces.ts';

/** Tracing for `npm start -- --traces`. This module is loaded only with that flag. */
const TRACES_MAX = 1_000;

/** The console polls these routes, and their traces of one span would push out all others. */
const POLLED = /^\/(?:v1\/cluster|v1\/access|v1\/usage|healthz)/;

/**
 * Traces every request. If the environment names no collector, this process keeps the traces for the console
 * and returns their store.
 */
export async function startLocalTraces(
  env: NodeJS.ProcessEnv = process.env,
): Promise<TraceStore | undefined> {
  const hasCollector = ['OTEL_EXPORTER_OTLP_ENDPOINT', 'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'].some(
    (name) => (env[name] ?? '') !== '',
  );
  const store = hasCollector ? undefined : new TraceStore(TRACES_MAX, (span) => !isPoll(span));
  if (store !== undefined) Object.assign(env, exportTo(await startReceiver(store)));
  await startTraces(env);
  return store;
}

function isPoll({ attributes }: StoredSpan): boolean {
  const route = attributes['http.route'];
  return typeof route === 'string' && POLLED.test(route);
}

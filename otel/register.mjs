/**
 * Enables tracing for a process: `node --import @circlet/otel/register.mjs ...`, or `--import
 * ./otel/register.mjs` in a checkout. The standard OTEL_* variables choose the exporter and the sampling
 * rate.
 *
 * Tracing is on if one of the variables below is set and OTEL_SDK_DISABLED is not "true". Otherwise this file
 * does nothing.
 */
import { isMainThread } from 'node:worker_threads';

const SWITCHES = [
  'OTEL_EXPORTER_OTLP_ENDPOINT',
  'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT',
  'OTEL_TRACES_EXPORTER',
];

const { env } = process;
// When given in NODE_OPTIONS, this file is also imported in the SDK's worker thread.
if (isMainThread && env.OTEL_SDK_DISABLED !== 'true' && SWITCHES.some((name) => (env[name] ?? '') !== '')) {
  const { startTraces } = await import('./src/traces/start-traces.ts');
  await startTraces();
}

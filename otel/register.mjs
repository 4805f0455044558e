/**
 * Traces for one process: `node --import @circlet/otel/register.mjs ...`, or `--import ./otel/register.mjs` in a checkout. The standard
 * OTEL_* variables say where they go and how many; without any that says so this file does nothing, and costs nothing.
 *
 * It is on when one of these is set, and OTEL_SDK_DISABLED is not "true".
 */
import { isMainThread } from 'node:worker_threads';

const SWITCHES = [
  'OTEL_EXPORTER_OTLP_ENDPOINT',
  'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT',
  'OTEL_TRACES_EXPORTER',
];

const { env } = process;
// From NODE_OPTIONS it is imported in the SDK's own thread too.
if (isMainThread && env.OTEL_SDK_DISABLED !== 'true' && SWITCHES.some((name) => (env[name] ?? '') !== '')) {
  const { startTraces } = await import('./src/traces/start-traces.ts');
  await startTraces();
}

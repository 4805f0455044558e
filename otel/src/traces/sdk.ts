/** What runs in the thread of `sdk-thread.ts`: OpenTelemetry's SDK, as the OTEL_* variables say. */
import { parentPort, workerData } from 'node:worker_threads';
import { diag, DiagLogLevel, trace } from '@opentelemetry/api';
import { NodeSDK } from '@opentelemetry/sdk-node';
import manifest from '../../package.json' with { type: 'json' };
import { AS_NOTED, replay } from './replay.ts';
import type { Batch, Report } from './sdk-thread.ts';
import type { Span } from './span.ts';

const report = (what: Report) => parentPort?.postMessage(what, []);
const isNode = !('deno' in process.versions) && !('bun' in process.versions);
/** Closing the port lets an export that is still under way finish, which `shutdown` does not wait for. */
const end = () => (isNode ? parentPort?.close() : report('stopped'));
const waiting = workerData as Int32Array;

const sdk = new NodeSDK(AS_NOTED);
sdk.start();
const tracer = trace.getTracer('circlet', manifest.version);

// The SDK is silent about a collector that it cannot reach. Its own words may have the address, with credentials in it.
const error = () => report('failed');
const warn = (message: string) => /^Dropped \d+ spans/.test(message) && error();
if ((process.env['OTEL_LOG_LEVEL'] ?? '') === '')
  diag.setLogger({ error, warn, info: error, debug: error, verbose: error }, DiagLogLevel.WARN);

parentPort?.on('message', (batch: Batch | 'stop') => {
  if (batch === 'stop') {
    void sdk.shutdown().catch(error).finally(end);
    return;
  }
  for (const chunk of batch.chunks) {
    const spans = JSON.parse(chunk) as Span[];
    for (const span of spans) replay(tracer, span, batch.originMs);
    Atomics.sub(waiting, 0, spans.length);
  }
});

// It records nothing when it is disabled, or has no exporter. A span that is never ended is not sent.
if (tracer.startSpan('probe').isRecording()) report('ready');
else end();

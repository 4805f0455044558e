/** The worker of `sdk-thread.ts`: runs the OpenTelemetry SDK, configured by the OTEL_* variables. */
import { parentPort, workerData } from 'node:worker_threads';
import { diag, DiagLogLevel, trace } from '@opentelemetry/api';
import { NodeSDK } from '@opentelemetry/sdk-node';
import manifest from '../../package.json' with { type: 'json' };
import { REPLAY_OPTIONS, replay } from './replay.ts';
import type { Batch, WorkerStatus } from './sdk-thread.ts';
import type { Span } from './span.ts';

const report = (status: WorkerStatus) => parentPort?.postMessage(status, []);
const isNode = !('deno' in process.versions) && !('bun' in process.versions);
/** Closing the port lets a running export finish. `shutdown` does not wait for that. */
const end = () => (isNode ? parentPort?.close() : report('stopped'));
const waiting = workerData as Int32Array;

const sdk = new NodeSDK(REPLAY_OPTIONS);
sdk.start();
const tracer = trace.getTracer('circlet', manifest.version);

// By default the SDK does not report an unreachable collector. Its messages are not logged, because they may
// contain a URL with credentials.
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

// A disabled SDK, or one without an exporter, records nothing. The probe span is never ended, so it is not
// exported.
if (tracer.startSpan('probe').isRecording()) report('ready');
else end();

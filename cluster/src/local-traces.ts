import { SPAN_KINDS, type TraceSpan } from '@circlet/shared/api/dev.ts';
import { createLogger } from '@circlet/otel/log.ts';
import { Sampler } from '@circlet/otel/traces/sampler.ts';
import type { Span } from '@circlet/otel/traces/span.ts';
import { wallOriginMs } from '@circlet/otel/traces/wall-origin.ts';
import { processTracer, traceWith } from '@circlet/otel/traces/tracing.ts';
import { TraceStore } from './trace-viewer/trace-store.ts';

/** The console polls these routes, and their traces of one span would push out all others. Only failures are kept. */
const POLLED = /^\/(?:v1\/cluster|v1\/access|v1\/usage|healthz)/;

/**
 * Starts tracing for `circlet dev`, and returns the store from which the console reads the traces. With `mayExport` and
 * an exporter in the environment, they go there instead. Only that loads the SDK, which would slow the start.
 */
export async function startLocalTraces(
  mayExport: boolean,
  env: NodeJS.ProcessEnv = process.env,
): Promise<TraceStore | undefined> {
  const isOff = env['OTEL_SDK_DISABLED']?.toLowerCase() === 'true' || env['OTEL_TRACES_EXPORTER'] === 'none';
  if (isOff || processTracer() !== undefined) return undefined;
  const exporters = (env['OTEL_TRACES_EXPORTER'] || 'otlp').split(',').map((name) => name.trim());
  // `otlp` without an endpoint names no collector, so the console takes its place.
  const endpoint = env['OTEL_EXPORTER_OTLP_ENDPOINT'] || env['OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'];
  const outside = mayExport ? exporters.filter((name) => name !== 'otlp' || Boolean(endpoint)) : [];
  const sdk =
    outside.length > 0 ? await startSdk({ ...env, OTEL_TRACES_EXPORTER: outside.join() }) : undefined;
  if (outside.length === exporters.length) return undefined;
  const store = new TraceStore();
  const service = env['OTEL_SERVICE_NAME'] || 'circlet';
  const sampler = new Sampler(env);
  // Scripts read the cluster's address from the first line of stdout.
  if (sdk === undefined)
    sampler.warnIfInvalid(createLogger({ role: 'traces', level: 'warn', destination: process.stderr }));
  traceWith({
    sampler,
    onOpen: (span) => store.open(span.spanId, () => shownSpanOf(span, performance.now(), service)),
    end(span, endedMs = performance.now()) {
      if (!isPoll(span)) store.add(shownSpanOf(span, endedMs, service));
      sdk?.end(span, endedMs);
    },
    stop: async (withinMs) => await sdk?.stop?.(withinMs),
  });
  return store;
}

async function startSdk(env: NodeJS.ProcessEnv): Promise<ReturnType<typeof processTracer>> {
  await (await import('@circlet/otel/traces/start-traces.ts')).startTraces(env);
  return processTracer();
}

function isPoll({ attributes }: Span): boolean {
  const route = attributes['http.route'];
  return typeof route === 'string' && POLLED.test(route) && attributes['circlet.trouble'] !== 'failed';
}

function shownSpanOf(span: Span, endedMs: number, service: string): TraceSpan {
  const originMs = wallOriginMs();
  return {
    traceId: span.traceId,
    spanId: span.spanId,
    parentSpanId: span.parentId,
    name: span.name,
    // The API's kinds begin with `internal`.
    kind: SPAN_KINDS[span.kind + 1] ?? 'unspecified',
    service,
    instance: '',
    startMs: originMs + span.beganMs,
    endMs: originMs + endedMs,
    attributes: span.attributes,
    events: (span.events ?? []).map(({ name, atMs }) => ({ name, atMs: originMs + atMs })),
    links: (span.links ?? []).map(({ traceId }) => traceId),
    error: span.error,
  };
}

import { ROOT_CONTEXT, SpanStatusCode, trace, TraceFlags, type Tracer } from '@opentelemetry/api';
import { AlwaysOnSampler, type IdGenerator, type ReadableSpan } from '@opentelemetry/sdk-trace';
import { hrTime } from './hr-time.ts';
import type { Span, SpanRef } from './span.ts';

const HAS_LIMITS = Object.keys(process.env).some((name) => /^OTEL_.*ATTRIBUTE_.*_LIMIT$/.test(name));

let replayed: SpanRef = { traceId: '', spanId: '' };

const idGenerator: IdGenerator = {
  generateTraceId: () => replayed.traceId,
  generateSpanId: () => replayed.spanId,
};

/** For the SDK that {@link replay} is used with: what is sampled, and under which ids, other pods have been told long ago. */
export const AS_NOTED = { idGenerator, sampler: new AlwaysOnSampler() };

/** Makes a span of the SDK of what a pod has noted. `originMs`: what the wall clock said at the pod's `performance.now()` of 0. */
export function replay(tracer: Tracer, noted: Span, originMs: number): void {
  const { traceId, parentId: spanId, kind } = noted;
  const traceFlags = TraceFlags.SAMPLED;
  const isRemote = noted.isParentRemote === true;
  const parent =
    spanId === undefined
      ? ROOT_CONTEXT
      : trace.setSpanContext(ROOT_CONTEXT, { traceId, spanId, traceFlags, isRemote });
  replayed = noted;
  const span = tracer.startSpan(noted.name, { kind, startTime: hrTime(originMs + noted.beganMs) }, parent);
  // The SDK checks and copies each value, a tenth of what a span costs. Ours are few, plain, and nobody else's.
  if (HAS_LIMITS) span.setAttributes(noted.attributes);
  else Object.assign(span, { attributes: noted.attributes } satisfies Partial<ReadableSpan>);
  for (const { name, attributes, atMs } of noted.events ?? [])
    span.addEvent(name, attributes, hrTime(originMs + atMs));
  for (const link of noted.links ?? []) span.addLink({ context: { ...link, traceFlags } });
  if (noted.error !== undefined) span.setStatus({ code: SpanStatusCode.ERROR, message: noted.error });
  span.end(hrTime(originMs + noted.endedMs));
}

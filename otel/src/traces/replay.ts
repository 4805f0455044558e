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

/**
 * SDK options for {@link replay}. The sampling decision and the ids have already been sent to other pods, so
 * the SDK must keep them.
 */
export const REPLAY_OPTIONS = { idGenerator, sampler: new AlwaysOnSampler() };

/**
 * Turns a recorded span into an SDK span. `originMs` is the wall-clock time at which the pod's
 * `performance.now()` was 0.
 */
export function replay(tracer: Tracer, recorded: Span, originMs: number): void {
  const { traceId, parentId: spanId, kind } = recorded;
  const traceFlags = TraceFlags.SAMPLED;
  const isRemote = recorded.isParentRemote === true;
  const parent =
    spanId === undefined
      ? ROOT_CONTEXT
      : trace.setSpanContext(ROOT_CONTEXT, { traceId, spanId, traceFlags, isRemote });
  replayed = recorded;
  const span = tracer.startSpan(
    recorded.name,
    { kind, startTime: hrTime(originMs + recorded.beganMs) },
    parent,
  );
  // `setAttributes` validates and copies each value, a tenth of the cost of a span. Circlet's values are
  // plain and unshared, so skip it unless limits are set.
  if (HAS_LIMITS) span.setAttributes(recorded.attributes);
  else Object.assign(span, { attributes: recorded.attributes } satisfies Partial<ReadableSpan>);
  for (const { name, attributes, atMs } of recorded.events ?? [])
    span.addEvent(name, attributes, hrTime(originMs + atMs));
  for (const link of recorded.links ?? []) span.addLink({ context: { ...link, traceFlags } });
  if (recorded.error !== undefined) span.setStatus({ code: SpanStatusCode.ERROR, message: recorded.error });
  span.end(hrTime(originMs + recorded.endedMs));
}

import { SPAN_KINDS, type TraceSpan } from '@circlet/shared/api/dev.ts';
import * as z from 'zod';
import { TraceStore } from '../src/trace-viewer/trace-store.ts';

interface Value {
  readonly stringValue?: string | undefined;
  readonly boolValue?: boolean | undefined;
  readonly intValue?: string | number | undefined;
  readonly doubleValue?: number | undefined;
  readonly arrayValue?: { readonly values?: readonly Value[] | undefined } | undefined;
}

const value: z.ZodType<Value> = z.lazy(() =>
  z.object({
    stringValue: z.string().optional(),
    boolValue: z.boolean().optional(),
    intValue: z.union([z.string(), z.number()]).optional(),
    doubleValue: z.number().optional(),
    arrayValue: z.object({ values: z.array(value).optional() }).optional(),
  }),
);
const attributes = z.array(z.object({ key: z.string(), value })).default([]);
const nanos = z.coerce
  .number()
  .min(0)
  .max(8e18)
  .transform((ns) => ns / 1e6);
const traceId = z.string().regex(/^[0-9a-f]{32}$/i);
const span = z.object({
  traceId,
  spanId: z.string().regex(/^[0-9a-f]{16}$/i),
  parentSpanId: z.string().optional(),
  name: z.string(),
  kind: z.int().min(0).max(5).default(0),
  startTimeUnixNano: nanos,
  endTimeUnixNano: nanos,
  attributes,
  events: z.array(z.object({ name: z.string(), timeUnixNano: nanos })).default([]),
  links: z.array(z.object({ traceId })).default([]),
  status: z.object({ code: z.int().optional(), message: z.string().optional() }).optional(),
});

/** ExportTraceServiceRequest (opentelemetry-proto, `trace_service.proto`). */
const exportRequest = z.object({
  resourceSpans: z
    .array(
      z.object({
        resource: z.object({ attributes }).optional(),
        scopeSpans: z.array(z.object({ spans: z.array(span).default([]) })).default([]),
      }),
    )
    .default([]),
});

const ERROR = 2;

/** The traces that pods have exported to `trace-receiver.ts`. */
export class ReceivedTraces extends TraceStore {
  /** Adds the spans of an OTLP export request in JSON. Throws ZodError if `body` is not one. */
  take(body: unknown): void {
    for (const { resource, scopeSpans } of exportRequest.parse(body).resourceSpans) {
      const resourceAttributes = recordOf(resource?.attributes ?? []);
      const origin = {
        service: textOf(resourceAttributes['service.name']),
        instance: textOf(resourceAttributes['service.instance.id']),
      };
      for (const { spans } of scopeSpans)
        for (const each of spans) this.add({ ...storedOf(each), ...origin });
    }
  }
}

function storedOf(received: z.infer<typeof span>): Omit<TraceSpan, 'service' | 'instance'> {
  const { spanId, parentSpanId, name, kind, events, links, status } = received;
  return {
    traceId: received.traceId,
    spanId,
    parentSpanId: parentSpanId === '' ? undefined : parentSpanId,
    name,
    kind: SPAN_KINDS[kind] ?? 'unspecified',
    startMs: received.startTimeUnixNano,
    endMs: received.endTimeUnixNano,
    attributes: recordOf(received.attributes),
    events: events.map((event) => ({ name: event.name, atMs: event.timeUnixNano })),
    links: links.map((link) => link.traceId),
    error: status?.code === ERROR ? (status.message ?? 'error') : undefined,
  };
}

function recordOf(pairs: z.infer<typeof attributes>): Record<string, unknown> {
  return Object.fromEntries(pairs.map((pair) => [pair.key, plain(pair.value)]));
}

function plain({ stringValue, boolValue, intValue, doubleValue, arrayValue }: Value): unknown {
  if (arrayValue !== undefined) return (arrayValue.values ?? []).map(plain);
  return stringValue ?? boolValue ?? (intValue === undefined ? doubleValue : Number(intValue));
}

function textOf(attribute: unknown): string {
  return typeof attribute === 'string' ? attribute : '';
}

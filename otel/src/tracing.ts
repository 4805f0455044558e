import {
  type Context,
  ProxyTracerProvider,
  ROOT_CONTEXT,
  type SpanContext,
  trace,
  TraceFlags,
  type Tracer,
} from '@opentelemetry/api';

/** The tracer of this process; undefined when nobody has started an SDK, and then nobody does anything for traces. */
export function tracerOf(version: string): Tracer | undefined {
  const provider = trace.getTracerProvider();
  const idle = new ProxyTracerProvider().getDelegate();
  const isOn = !(provider instanceof ProxyTracerProvider) || provider.getDelegate() !== idle;
  return isOn ? trace.getTracer('circlet', version) : undefined;
}

/** A span as our frames carry it: ids as bytes. Only sampled ones are carried. */
export interface CarriedSpan {
  readonly traceId: string;
  readonly spanId: string;
}

export function carried({ traceId, spanId }: SpanContext): CarriedSpan {
  return { traceId: bytesOf(traceId), spanId: bytesOf(spanId) };
}

/** As the parent of what is begun here. */
export function remoteParent(span: CarriedSpan): Context {
  return trace.setSpanContext(ROOT_CONTEXT, {
    traceId: hexOf(span.traceId),
    spanId: hexOf(span.spanId),
    traceFlags: TraceFlags.SAMPLED,
    isRemote: true,
  });
}

/** As long as the id of a trace. */
const SCRATCH = Buffer.alloc(16);
const bytesOf = (hex: string) => SCRATCH.toString('latin1', 0, SCRATCH.write(hex, 'hex'));
const hexOf = (bytes: string) => SCRATCH.toString('hex', 0, SCRATCH.write(bytes, 'latin1'));

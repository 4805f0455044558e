import { AsyncLocalStorage } from 'node:async_hooks';
import type { Sampler } from './sampler.ts';
import type { Span } from './span.ts';

/** The tracing interface for hosts: decides which requests to trace, and accepts finished spans. */
export interface Tracer {
  readonly sampler: Sampler;
  /** Learns of a span that may end long after its request's response, for a viewer that shows it meanwhile. */
  onOpen?(span: Span): void;
  /**
   * Ends a span, which must not be changed or ended again. `endedMs` is from `performance.now()`, and
   * defaults to now.
   */
  end(span: Span, endedMs?: number): void;
  /** Whether exports failed around this time of `performance.now()`, so that a span which ended then may be lost. */
  mayHaveLost?(endedMs: number): boolean;
  /** Absent if no span waits to be sent. */
  stop?(withinMs: number): Promise<void>;
}

let started: Tracer | undefined;

export function traceWith(tracer: Tracer): void {
  started = tracer;
}

/** Returns undefined if tracing is off, in which case callers skip all tracing work. */
export function processTracer(): Tracer | undefined {
  return started;
}

/**
 * Flushes the remaining spans for at most `withinMs`. Never rejects, because an unreachable collector must
 * not keep a pod from stopping.
 */
export async function sendLastSpans(withinMs: number): Promise<void> {
  await started?.stop?.(withinMs);
}

/** The HTTP server span of the sampled request on whose behalf the current code runs. */
export const requestSpan = new AsyncLocalStorage<Span | undefined>();

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Sampler } from './sampler.ts';
import type { Span } from './span.ts';

/** What hosts need for traces: which requests to follow, and where to leave a span. */
export interface Tracer {
  readonly sampler: Sampler;
  /** Once for each span, which must not be changed afterwards. `endedMs`: of `performance.now()`, and now unless it is given. */
  end(span: Span, endedMs?: number): void;
}

interface Started extends Tracer {
  stop(withinMs: number): Promise<void>;
}

let started: Started | undefined;

export function traceWith(tracer: Started): void {
  started = tracer;
}

/** Undefined when traces are off, and then nobody does anything for them. */
export function processTracer(): Tracer | undefined {
  return started;
}

/** Sends what is left, for as long as `withinMs`. Never fails: whoever cannot be reached must not keep a pod from stopping. */
export async function sendLastSpans(withinMs: number): Promise<void> {
  await started?.stop(withinMs);
}

/** The span of the HTTP server, for all that is done on behalf of a sampled request. */
export const serving = new AsyncLocalStorage<Span | undefined>();

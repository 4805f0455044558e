/** The spans of what a request waits for outside the state machine. They cost nothing while tracing is off. */
import { waitRecord } from '../core/rpc/trace-buffer.ts';
import { requestTraceBuffer } from './request-trace-buffer.ts';

export type WaitTarget = 'body' | 'change' | 'credentials' | 'lock' | 'properties' | 'reconciler';

/** Gives the current request a span `wait for TARGET`, which lasts until the promise has settled. */
export function waitFor<T>(target: WaitTarget, promise: Promise<T>): Promise<T> {
  const traceBuffer = requestTraceBuffer.getStore();
  if (traceBuffer === undefined) return promise;
  const beganMs = performance.now();
  return promise.finally(() => traceBuffer.add(waitRecord(target, beganMs, performance.now())));
}

/** Every write waits a moment for its body, which is worth no span. */
const NOTABLE_MS = 20;

/** Gives the current request a span for a wait that has just ended, if it was more than a moment. */
export function noteIfLong(target: WaitTarget, beganMs: number): void {
  const nowMs = performance.now();
  if (nowMs - beganMs >= NOTABLE_MS) requestTraceBuffer.getStore()?.add(waitRecord(target, beganMs, nowMs));
}

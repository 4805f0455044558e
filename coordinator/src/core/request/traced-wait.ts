import type { Waited } from '../admission/waited.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { Flow } from '../flow/flow.ts';
import type { Origin } from './origin.ts';

/** Tells the pod of a wait that has just ended, if it took any time and the request may get a trace. */
export function traceWait(
  cycle: CoordinatorCycle,
  origin: Origin,
  cause: Waited['cause'],
  sinceMs: number,
): void {
  if (origin === 'internal' || (origin.isTraced !== true && origin.traceBuffer === undefined)) return;
  const ms = cycle.nowMs - sinceMs;
  if (ms > 0) cycle.respond(origin.id, { kind: 'waited', cause, sinceMs, ms });
}

/** Runs a wait for another transaction's intents, and traces it however it ends. */
export function* waitForTransaction<T>(cycle: CoordinatorCycle, origin: Origin, wait: Flow<T>): Flow<T> {
  const sinceMs = cycle.nowMs;
  try {
    return yield* wait;
  } finally {
    traceWait(cycle, origin, 'transaction', sinceMs);
  }
}

import type { Failure } from '../client.ts';

/**
 * Work of several steps, as a generator. It reads like an async function, with `yield*` in place of `await`. But the
 * `Scheduler` resumes it within the state machine, which therefore stays synchronous and deterministic.
 *
 * A flow that cannot go on throws {@link Failed}. Any other exception is a bug.
 */
export type Flow<Result> = Generator<Wait, Result, unknown>;

/** Starts what a flow waits for, and calls `resume` once with its result. */
export type Wait = (resume: (result: unknown) => void) => void;

/** Ends a flow. Unless the flow catches it, the client gets the failure. */
export class Failed extends Error {
  override name = 'Failed';
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.code);
    this.failure = failure;
  }
}

/** Waits for a callback, as `new Promise` does. `start` may call it at once. */
export function* callback<T>(start: (done: (result: T | Failed) => void) => void): Flow<T> {
  return unlessFailed((yield start) as T | Failed);
}

/** Runs a flow, and returns its failure instead of throwing it. */
export function* caught<Result>(flow: Flow<Result>): Flow<Result | Failed> {
  try {
    return yield* flow;
  } catch (error) {
    if (error instanceof Failed) return error;
    throw error;
  }
}

/** Throws a failure that was caught, and returns any other result. */
export function unlessFailed<Result>(result: Result | Failed): Result {
  if (result instanceof Failed) throw result;
  return result;
}

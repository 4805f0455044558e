import type { Context } from '@circlet/shared/causality/context.ts';
import type { Failure, NewWrite, Quorum, ReadResult } from '../client.ts';
import type { Written } from '../write/write.ts';

/**
 * The steps of one write request, as a generator. It reads like an async function, with `yield*` in place of `await`. But
 * the executor resumes it within the state machine, which therefore stays synchronous and deterministic.
 */
export type Flow<Result> = Generator<Action, Result, unknown>;

/** What a flow waits for. If an action fails, the executor throws {@link Failed} into the flow. */
export type Action = ReadAction | WriteAction;

/** A quorum read of the request's key. */
export interface ReadAction {
  readonly kind: 'read';
  readonly quorum: Quorum;
  readonly atMs: number;
  readonly atLeast: Context | undefined;
  readonly deadlineMs: number;
}

/** A quorum write of the request's key. */
export interface WriteAction {
  readonly kind: 'write';
  readonly quorum: Quorum;
  readonly write: NewWrite;
  readonly context: Context;
  /** A state that contains the write already. It is only copied, and no replica leads. */
  readonly found: ReadResult | undefined;
  readonly isTouch: boolean;
  readonly deadlineMs: number;
}

export interface ActionResults {
  readonly read: { readonly read: ReadResult; readonly isDegraded: boolean };
  readonly write: Written;
}

export function* perform<A extends Action>(action: A): Flow<ActionResults[A['kind']]> {
  return (yield action) as ActionResults[A['kind']];
}

/** Ends a flow. Unless the flow catches it, the client gets the failure. */
export class Failed extends Error {
  override name = 'Failed';
  readonly failure: Failure;
  /** If a reap round ended the write: the state that it was copying, which must not be written any more (rule 8). */
  readonly outdated: ReadResult | undefined;

  constructor(failure: Failure, outdated?: ReadResult) {
    super(failure.code);
    this.failure = failure;
    this.outdated = outdated;
  }
}

/** Runs a flow, and returns its failure instead of throwing it. */
export function* attempt<Result>(flow: Flow<Result>): Flow<Result | Failed> {
  try {
    return yield* flow;
  } catch (error) {
    if (error instanceof Failed) return error;
    throw error;
  }
}

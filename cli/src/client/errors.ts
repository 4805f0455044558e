import type * as Raw from '@circlet/client/index.ts';
import { RETRYABLE_STATUS } from '@circlet/client/problems.ts';
import { codeOf } from '../support/client-results.ts';

/**
 * What became of a failed write. `none`: it can never appear. `unknown`: it may be stored, or appear later.
 * An error of a read has no outcome.
 */
export type Outcome = 'none' | 'unknown';

export abstract class CircletError extends Error {
  /** Stable, for scripts and counters. */
  abstract readonly code: string;
  readonly outcome: Outcome | undefined;
  /** The same call may succeed later. The caller must decide whether repeating it is safe. */
  readonly retryable: boolean;
  readonly retryAfterMs: number | undefined;

  constructor(
    message: string,
    facts: { outcome: Outcome | undefined; retryable: boolean; retryAfterMs?: number },
  ) {
    super(message);
    this.name = new.target.name;
    this.outcome = facts.outcome;
    this.retryable = facts.retryable;
    this.retryAfterMs = facts.retryAfterMs;
  }
}

/** A coordinator's problem details, or just the status if a proxy responded instead. */
export interface Problem {
  readonly status: number;
  readonly code: string;
  readonly detail: string | undefined;
  readonly traceId: string | undefined;
  readonly outcome: Outcome | undefined;
  readonly need: number | undefined;
  readonly got: number | undefined;
  readonly from: string | undefined;
  readonly reason: string | undefined;
  readonly retryAfterMs: number | undefined;
}

export class ProblemError extends CircletError {
  override readonly code: string;
  readonly status: number;
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(`${problem.code} (${problem.status})${problem.detail === undefined ? '' : `: ${problem.detail}`}`, {
      outcome: problem.outcome,
      retryable: RETRYABLE_STATUS.has(problem.status) || problem.outcome === 'unknown',
      ...(problem.retryAfterMs === undefined ? {} : { retryAfterMs: problem.retryAfterMs }),
    });
    this.code = problem.code;
    this.status = problem.status;
    this.problem = problem;
  }
}

/** No coordinator could be reached, so nothing was sent. */
export class UnreachableError extends CircletError {
  override readonly code = 'unreachable';

  constructor(message: string, outcome: Outcome | undefined) {
    super(message, { outcome, retryable: true });
  }
}

/** The request was sent, but no complete response came back. */
export class LostAnswerError extends CircletError {
  override readonly code = 'lost_answer';

  constructor(message: string, outcome: Outcome | undefined) {
    super(message, { outcome, retryable: true });
  }
}

/** The response does not follow the HTTP API: another program or version is listening on that port. */
export class UnexpectedAnswerError extends CircletError {
  override readonly code = 'unexpected_answer';

  constructor(message: string, outcome: Outcome | undefined) {
    super(message, { outcome, retryable: false });
  }
}

/** Converts an error of `@circlet/client` to the matching class of this module. */
export function errorOf(error: Raw.CircletError): CircletError {
  // `@circlet/client` refuses a bad name or parameter locally. Callers of this module expect the
  // coordinator's 400.
  const { outcome, status = 400, traceId, retryAfterMs, problem = { detail: error.message } } = error;
  const code = codeOf(error);
  const summary = error.summary ?? error.message;
  if (code === 'unreachable') return new UnreachableError(summary, outcome);
  if (code === 'lost_answer') return new LostAnswerError(summary, outcome);
  if (code === 'unexpected_answer') return new UnexpectedAnswerError(summary, outcome);
  const { detail, need, got, from, reason } = problem;
  return new ProblemError({
    status,
    code,
    detail,
    traceId: traceId || undefined,
    outcome,
    need,
    got,
    from,
    reason,
    retryAfterMs,
  });
}

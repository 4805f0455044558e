import { type ProblemCode, PROBLEMS } from '@circlet/api/codes.ts';
import { unreachable } from '@circlet/shared/assert.ts';
import type { OperationReport } from '../core/rpc/report.ts';
import type { Failure, Outcome } from '../core/client.ts';

export interface Problem {
  readonly code: ProblemCode;
  readonly detail: string;
  /** Where the code allows several. */
  readonly status?: number;
  /** Which of the ways in which this can go wrong. */
  readonly reason?: string;
  readonly need?: number;
  readonly got?: number;
  readonly from?: 'any' | 'owners';
  /** Of a write: whether it may appear later. */
  readonly outcome?: Outcome;
  readonly etag?: string;
  readonly retryAfterMs?: number;
  /** How it came to this, where that was for want of replicas. */
  readonly accounts?: readonly OperationReport[] | undefined;
}

/** A request that will not be done, found while it was read: nothing was sent to any replica. */
export class Refused extends Error {
  override name = 'Refused';
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.code);
    this.problem = problem;
  }
}

export const NOTHING_STORED: Problem = {
  code: 'not_found',
  detail:
    'No value is stored under this key. A context beside this answer names its deletion: send it when the key is created again.',
};

export const NOT_READY: Problem = {
  code: 'not_ready',
  detail:
    'This coordinator has not heard from any storage pod yet. Ask again shortly, or ask another coordinator.',
  retryAfterMs: 1_000,
};

export function statusOf({ code, status }: Problem): number {
  return status ?? PROBLEMS[code].status;
}

/** The one mapping from what the coordinator says to what a client is told. */
export function problemOf(failure: Failure, request: 'get' | 'write'): Problem {
  const problem = explain(failure);
  const status = statusOf(problem);
  // A write that failed with a 5xx says what may still become of it; where nobody knows, that is the answer.
  if (request === 'write' && status >= 500 && problem.outcome === undefined)
    return { ...problem, outcome: 'unknown' };
  return problem;
}

function explain(failure: Failure): Problem {
  switch (failure.code) {
    case 'quorum_unavailable':
    case 'timeout': {
      const { code, need, got, from, outcome } = failure;
      const who = from === 'owners' ? 'owners of this key' : 'replicas';
      const what =
        code === 'timeout'
          ? `${need} ${who} had to answer within the timeout, and ${got} did.`
          : `${need} ${who} were needed, and ${got} could be had.`;
      return { code, detail: `${what} ${nextStep(outcome)}`, need, got, from, ...known(outcome) };
    }
    case 'stale_replicas':
      return {
        code: 'stale_replicas',
        detail: `The replicas that could be asked have not seen everything that the context names. Ask again shortly, ${
          failure.outcome === undefined
            ? 'or without Circlet-Context if an older value will do'
            : 'or get the key and write with the context of that; nothing was written'
        }.`,
        ...known(failure.outcome),
      };
    case 'precondition_failed':
      return {
        code: 'precondition_failed',
        detail:
          'What is stored is not what If-Match or If-None-Match asks for; nothing was written. Get the key and decide anew.',
        ...(failure.etag === undefined ? {} : { etag: failure.etag }),
      };
    case 'too_many_siblings':
      return {
        code: 'too_many_siblings',
        detail:
          'The key has as many concurrent values as are allowed; nothing was written. Get the key, merge the values, and put the result with the Circlet-Context of that get.',
      };
    case 'history_full':
      return {
        code: 'history_full',
        detail:
          'The key remembers as many Idempotency-Keys as it can; nothing was written. Each is kept for one to two days, which allows one write every 11 seconds. For more, let the Idempotency-Key name a long-lived writer and add Circlet-Sequence, or send none.',
      };
    case 'sequence_passed':
      return {
        code: 'sequence_passed',
        detail:
          'This key has a write of this writer with a higher Circlet-Sequence; this request wrote nothing. A writer that starts counting again needs a new Idempotency-Key.',
      };
    case 'idempotency_mismatch':
      return {
        code: 'idempotency_mismatch',
        detail:
          'This Idempotency-Key, with this Circlet-Sequence if there is one, was used on this key with another body, type, metadata, TTL or context; nothing was written. Give every new write a fresh key or a higher number.',
      };
    case 'overloaded': {
      // 4xx promises that nothing happened; a write that might have is a 503.
      const status = failure.outcome === 'unknown' ? 503 : 429;
      const detail = `Too much is under way; ask again after the time in Retry-After. ${nextStep(failure.outcome)}`;
      return {
        code: 'overloaded',
        status,
        detail,
        ...known(failure.outcome),
        retryAfterMs: failure.retryAfterMs,
      };
    }
    case 'internal':
      return {
        code: 'internal',
        detail: `A replica or this coordinator failed in a way it should not. Please report it with the traceId. ${nextStep(failure.outcome)}`,
        ...known(failure.outcome),
      };
    default:
      return unreachable(failure);
  }
}

function known(outcome: Outcome | undefined): { readonly outcome?: Outcome } {
  return outcome === undefined ? {} : { outcome };
}

function nextStep(outcome: Outcome | undefined): string {
  switch (outcome) {
    case undefined:
      return 'Nothing was changed: ask again.';
    case 'none':
      return 'Nothing was sent, so the write can never appear: send it again.';
    case 'unknown':
      return 'The write may be on some replica and may appear later: read the key, or send the same write again with the same Idempotency-Key.';
    default:
      return unreachable(outcome);
  }
}

export function invalidParameter(reason: string, detail: string): Refused {
  return new Refused({ code: 'invalid_parameter', reason, detail });
}

import { type ProblemCode, PROBLEMS } from '@circlet/shared/api/codes.ts';
import { unreachable } from '@circlet/shared/assert.ts';
import type { HolderView } from '../core/locks/contract.ts';
import type { OperationReport } from '../core/rpc/report.ts';
import type { Failure, Outcome } from '../core/client.ts';

/** An error to report to a client. The HTTP layer renders it as RFC 9457 problem details. */
export interface Problem {
  readonly code: ProblemCode;
  readonly detail: string;
  /** Overrides the default status of the code. */
  readonly status?: number;
  /** A more specific cause within the code. */
  readonly reason?: string;
  readonly need?: number;
  readonly got?: number;
  readonly from?: 'any' | 'owners';
  /** For a read: every owner that has not replied is down. */
  readonly ownersDown?: true;
  /** For a write: whether it may still take effect. */
  readonly outcome?: Outcome;
  readonly etag?: string;
  /** For a lock that is held. */
  readonly holder?: HolderView;
  /** For a patch or a transaction: the index of the operation that was refused. */
  readonly operation?: number;
  /** For a counter that would leave its range: when it expires. */
  readonly ttlSeconds?: number;
  readonly expiresAt?: string;
  readonly retryAfterMs?: number;
  readonly traced?: true;
  /** The replica calls that led to the problem, if missing replicas caused it. */
  readonly reports?: readonly OperationReport[] | undefined;
}

/**
 * Thrown to reject a request with a problem, usually during validation and before any replica is contacted.
 */
export class Refused extends Error {
  override name = 'Refused';
  readonly problem: Problem;
  /** For the audit log: the name of a client that authentication recognised and still refused. */
  readonly caller: string | undefined;

  constructor(problem: Problem, caller?: string) {
    super(problem.code);
    this.problem = problem;
    this.caller = caller;
  }
}

export const NOTHING_STORED: Problem = {
  code: 'not_found',
  detail:
    'No value is stored under this key. If this response has a context, the key was deleted: send that context when you create the key again.',
};

export const NOT_READY: Problem = {
  code: 'not_ready',
  detail:
    'This coordinator has not heard from any storage node yet. Retry shortly, or use another coordinator.',
  retryAfterMs: 1_000,
};

/** No client receives this, but the logs show it. */
export const CLIENT_GONE: Problem = {
  code: 'bad_request',
  reason: 'aborted',
  detail: 'The connection closed before the write began; nothing was written.',
};

export function statusOf({ code, status }: Problem): number {
  return status ?? PROBLEMS[code].status;
}

/** Maps a failure of the state machine to the problem that the client receives. */
export function problemOf(failure: Failure, request: 'get' | 'write'): Problem {
  const isUnstated = request === 'write' && failure.code === 'internal' && failure.outcome === undefined;
  const problem = describeFailure(isUnstated ? { ...failure, outcome: 'unknown' } : failure);
  return request === 'write' ? withOutcome(problem) : problem;
}

/**
 * Returns the problem of a write, which always states an outcome. A 4xx guarantees that nothing was written.
 * After a 5xx that does not say otherwise, the write may have happened.
 */
export function withOutcome(problem: Problem): Problem {
  if (problem.outcome !== undefined) return problem;
  const isUnsent = statusOf(problem) < 500 || BEFORE_SENDING.has(problem.code);
  return { ...problem, outcome: isUnsent ? 'none' : 'unknown' };
}

const BEFORE_SENDING: ReadonlySet<ProblemCode> = new Set(['not_ready', 'issuer_unavailable', 'clock_off']);

/** Returns the problem with an outcome, unless the HTTP method only reads. */
export function forMethod(method: string | undefined, problem: Problem): Problem {
  return method === 'GET' || method === 'HEAD' || method === 'OPTIONS' ? problem : withOutcome(problem);
}

/**
 * Returns the operation reports of a failure that missing or stale replicas caused. They explain no other
 * failure.
 */
export function reportsOfFailure(
  code: ProblemCode | Failure['code'],
  reports: Problem['reports'],
): Pick<Problem, 'reports'> {
  const isReplicaFailure = ['quorum_unavailable', 'timeout', 'stale_replicas'].includes(code);
  return isReplicaFailure && reports !== undefined ? { reports } : {};
}

function describeFailure(failure: Failure): Problem {
  switch (failure.code) {
    case 'quorum_unavailable':
    case 'timeout': {
      const { code, need, got, from, outcome, refusal, ownersDown } = failure;
      const [s, were] = need === 1 ? ['', 'was'] : ['s', 'were'];
      const replicas = from === 'owners' ? `owner${s} of this key` : `replica${s}`;
      const shortfall =
        code === 'timeout'
          ? `${need} ${replicas} had to respond within the timeout, but ${got} did.`
          : `${need} ${replicas} ${were} needed, but ${got} could be reached.`;
      const cause =
        refusal === undefined
          ? shortfall
          : `A replica refused the write with ${refusal}, but an earlier attempt got no reply.`;
      const fromFewer = ownersDown && outcome !== 'unknown' && got > 0 ? FROM_FEWER : '';
      const toFewer = fromFewer && outcome === 'none' ? TO_FEWER : '';
      return {
        code,
        detail: `${cause} ${fromFewer}${toFewer}${adviceFor(outcome)}`,
        need,
        got,
        from,
        ...(ownersDown && outcome === undefined && { ownersDown }),
        ...outcomeField(outcome),
      };
    }
    case 'stale_replicas':
      return {
        code: 'stale_replicas',
        detail: `The reachable replicas have not seen all writes that the context covers. Retry shortly, ${
          failure.outcome === undefined
            ? 'or without Circlet-Context if an older value is acceptable'
            : 'or read the key and write with the new context; nothing was written'
        }.`,
        ...outcomeField(failure.outcome),
      };
    case 'precondition_failed':
      return {
        code: 'precondition_failed',
        detail:
          'The If-Match or If-None-Match condition does not hold; nothing was written. Read the key again before you retry.',
        ...(failure.etag === undefined ? {} : { etag: failure.etag }),
      };
    case 'too_many_siblings':
      return {
        code: 'too_many_siblings',
        detail:
          'The key has reached the limit on concurrent values; nothing was written. Read the key, merge the values, and PUT the result with the Circlet-Context of that read. To discard them, PUT with replace=1.',
      };
    case 'history_full':
      return {
        code: 'history_full',
        detail: 'The key has reached the limit on remembered Idempotency-Keys; nothing was written.',
      };
    case 'sequence_passed':
      return {
        code: 'sequence_passed',
        detail:
          'This writer has already written this key with a higher Circlet-Sequence; this request wrote nothing. A writer that restarts its sequence needs a new Idempotency-Key.',
      };
    case 'idempotency_mismatch':
      return {
        code: 'idempotency_mismatch',
        detail:
          'This Idempotency-Key (and Circlet-Sequence, if sent) was already used on this key with a different body, content type, metadata, TTL or context; nothing was written. Give each new write a fresh Idempotency-Key or a higher sequence number.',
      };
    case 'overloaded': {
      // A 4xx guarantees that nothing was written, so a write that may have happened gets a 503.
      const status = failure.outcome === 'unknown' ? 503 : 429;
      const cause = failure.isContended
        ? 'Transactions held the key until the timeout, or too many are waiting for it'
        : failure.isKeyBusy
          ? 'Too many requests are waiting for this key'
          : 'The cluster is overloaded';
      const detail = `${cause}; wait for the time in Retry-After. ${adviceFor(failure.outcome)}`;
      return {
        code: 'overloaded',
        status,
        detail,
        ...(failure.isContended && { reason: 'contended' }),
        ...outcomeField(failure.outcome),
        retryAfterMs: failure.retryAfterMs,
      };
    }
    case 'abandoned':
      return CLIENT_GONE;
    case 'internal':
      return {
        code: 'internal',
        detail: `A replica or this coordinator failed unexpectedly. Please report it with the traceId. ${adviceFor(failure.outcome)}`,
        ...outcomeField(failure.outcome),
      };
    default:
      return unreachable(failure);
  }
}

const FROM_FEWER =
  'The other owners are down, and fallbacks cannot show that a key is missing. With r=1, one replica is enough, but it may be stale. ';
const TO_FEWER = 'Unless a fallback can take a copy, the write also needs w=1. ';

function outcomeField(outcome: Outcome | undefined): { readonly outcome?: Outcome } {
  return outcome === undefined ? {} : { outcome };
}

function adviceFor(outcome: Outcome | undefined): string {
  switch (outcome) {
    case undefined:
      return 'Nothing was changed, so it is safe to retry.';
    case 'none':
      return 'Nothing was sent, so the write can never appear. It is safe to retry.';
    case 'unknown':
      return 'The write may have reached a replica and may appear later, even if a read lacks it now. If the write had an Idempotency-Key, retry the same write with the same Idempotency-Key.';
    default:
      return unreachable(outcome);
  }
}

export function invalidParameter(reason: string, detail: string): Refused {
  return new Refused({ code: 'invalid_parameter', reason, detail });
}

export const NO_ROOM_FOR_RESPONSE: Problem = {
  code: 'overloaded',
  detail: 'This coordinator has too many response bytes in flight. Retry after the time in Retry-After.',
  retryAfterMs: 1_000,
};

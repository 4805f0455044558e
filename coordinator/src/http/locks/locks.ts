import { LOCKS_PREFIX } from '@circlet/api/codes.ts';
import type { LockBody } from '@circlet/api/locks.ts';
import { TTL_SECONDS, TTL_SECONDS_MAX } from '@circlet/client/atomic/lock.ts';
import { CircletError } from '@circlet/client/errors.ts';
import { LOCK_QUEUE_PREFIX } from '@circlet/client/names.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import { HEARTBEAT_MS } from '../../core/watch/contract.ts';
import { localOperations, type LocalOperationsOptions } from '../../service/locks/local-operations.ts';
import {
  type Acquisition,
  type Grant,
  type LockName,
  LockService,
} from '../../service/locks/lock-service.ts';
import { invalidParameter, type Problem, Refused } from '../../service/problems.ts';
import { checkedIdempotency } from '../../service/write-id.ts';
import { atomicKeyOf, bucketOf, keyInPath } from '../parse/key-path.ts';
import { leaseParam, lockWaitSeconds } from '../parse/quorum-params.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import type { HttpRequest } from '../request.ts';
import { type OpenWatches, SHUTTING_DOWN } from '../watch/open-watches.ts';

/** Handles `/v1/locks/{bucket}/{key}`: validates a request, and ends its wait when the client can no longer be served. */
export class LockHandler {
  private readonly locks: LockService;
  private readonly watches: OpenWatches;

  constructor(options: LocalOperationsOptions & { readonly watches: OpenWatches }) {
    this.locks = new LockService(localOperations(options));
    this.watches = options.watches;
  }

  async acquire(request: HttpRequest): Promise<Reply> {
    const beganMs = performance.now();
    const name = nameOf(request);
    await refuseBody(request);
    const terms = termsOf(request);
    const ended = new AbortController();
    const { signal } = ended;
    const end = (problem = RESUME_ELSEWHERE): void => ended.abort(new Refused(problem));
    const checkClient = async (): Promise<void> => {
      await this.watches.authenticateAgain(request);
      authorize(request, name.bucket);
      // A pipelined request gets no event when its connection closes.
      if (request.isDisconnected) throw new Refused(LOCK_HELD);
    };
    let endWait: (() => void) | undefined;
    const onWait = (): void => {
      if (this.watches.isClosing) throw new Refused(RESUME_ELSEWHERE);
      if (request.isDisconnected) throw new Refused(LOCK_HELD);
      const close = this.watches.admit(request, 'wait', end);
      request.onClose(() => close(LOCK_HELD));
      const timer = setInterval(
        () => void checkClient().catch((error: unknown) => ended.abort(error)),
        HEARTBEAT_MS,
      );
      const sinceMs = performance.now();
      endWait = () => {
        request.waitedMs = performance.now() - sinceMs;
        clearInterval(timer);
        close();
      };
    };
    try {
      const grant = await this.locks.acquire(name, { ...terms, signal, onWait, onWin: checkClient });
      return grantReply(grant, terms.ttlSeconds, beganMs);
    } catch (error) {
      return refuse(error);
    } finally {
      endWait?.();
    }
  }

  async renew(request: HttpRequest): Promise<Reply> {
    const beganMs = performance.now();
    const name = nameOf(request);
    const { holder, ttlSeconds } = leaseOf(request);
    if (leaseSecondsOf(request, ttlSeconds) !== ttlSeconds)
      throw invalidParameter('ttl', 'A renewal keeps the Circlet-TTL with which the lock was acquired.');
    return grantReply(await this.locks.renew(name, holder, ttlSeconds).catch(refuse), ttlSeconds, beganMs);
  }

  async release(request: HttpRequest): Promise<Reply> {
    await this.locks.release(nameOf(request), leaseOf(request).holder).catch(refuse);
    return { status: 204, headers: {}, body: null };
  }
}

function nameOf(request: HttpRequest): LockName {
  const name = keyInPath(request.path, LOCKS_PREFIX);
  const bucket = bucketOf(name);
  authorize(request, bucket);
  const key = Buffer.from(splitKey(atomicKeyOf(name)).key).toString();
  if (key.startsWith(LOCK_QUEUE_PREFIX))
    throw invalidParameter('key', `Keys that begin with "${LOCK_QUEUE_PREFIX}" hold the queues of locks.`);
  return { bucket, key };
}

function authorize({ principal }: HttpRequest, bucket: string): void {
  principal.authorize('write', bucket);
  principal.authorize('read', bucket);
}

/** The sender of {"ttl": 60} would count on a lease that it does not have. Some libraries send `{}` or `null` unasked. */
async function refuseBody(request: HttpRequest): Promise<void> {
  try {
    await request.body('null'.length, {});
  } catch (error) {
    if (!(error instanceof Refused && error.problem.code === 'value_too_large')) throw error;
    throw invalidParameter(
      'body',
      'A lock takes no body. Send the header Circlet-TTL, and wait=SECONDS in the query.',
    );
  }
}

function termsOf(
  request: HttpRequest,
): Pick<Acquisition, 'principal' | 'idempotencyKey' | 'ttlSeconds' | 'waitMs'> {
  // Ignoring the number would make all acquisitions of one writer the same owner.
  if (request.header('circlet-sequence'))
    throw invalidParameter(
      'sequence',
      'A lock takes no Circlet-Sequence. Send a new Idempotency-Key for each acquisition.',
    );
  return {
    principal: request.principal.name,
    idempotencyKey: checkedIdempotency(request.header('idempotency-key'), undefined)?.key,
    ttlSeconds: leaseSecondsOf(request, TTL_SECONDS),
    waitMs: lockWaitSeconds(request.query) * 1_000,
  };
}

function leaseSecondsOf(request: HttpRequest, byDefault: number): number {
  const text = request.header('circlet-ttl') || `${byDefault}`;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= TTL_SECONDS_MAX) return Number(text);
  throw invalidParameter(
    'ttl',
    `The Circlet-TTL of a lock must be a whole number of seconds from 1 to ${TTL_SECONDS_MAX}.`,
  );
}

function leaseOf(request: HttpRequest): { readonly holder: string; readonly ttlSeconds: number } {
  const [holder = '', seconds] = leaseParam(request.query).split('-');
  return { holder, ttlSeconds: Math.min(Number(seconds), TTL_SECONDS_MAX) };
}

function grantReply({ holder, token, ageMs }: Grant, ttlSeconds: number, beganMs: number): Reply {
  const waitedMs = Math.max(0, Math.floor(performance.now() - beganMs - ageMs()));
  return uncachedReply(200, {
    lease: `${holder}-${ttlSeconds}`,
    token,
    ttlSeconds,
    waitedMs,
  } satisfies LockBody);
}

/** Throws the problem behind an error of the client's code. */
function refuse(error: unknown): never {
  if (!(error instanceof CircletError)) throw error;
  if (error.code === 'lock_held') throw new Refused(LOCK_HELD);
  if (error.code === 'deadline_exceeded') throw new Refused(TIMED_OUT);
  // The reports name nodes, which only the right `admin` may see.
  throw error.cause instanceof Refused ? new Refused({ ...error.cause.problem, reports: undefined }) : error;
}

const LOCK_HELD: Problem = {
  code: 'lock_held',
  detail:
    'The lock has another owner. Send wait=SECONDS to wait for it, and repeat the request with the same Idempotency-Key to keep your place.',
};

const TIMED_OUT: Problem = {
  code: 'timeout',
  detail:
    'The replicas of this lock did not respond in time. Repeat the request, with the same Idempotency-Key or lease.',
};

const RESUME_ELSEWHERE: Problem = {
  ...SHUTTING_DOWN,
  detail:
    'This coordinator is shutting down. Repeat the request through another one, with the same Idempotency-Key to keep your place.',
};

import { FINAL_HEADER, LOCKS_PREFIX } from '@circlet/shared/api/codes.ts';
import type { LockBody } from '@circlet/shared/api/locks.ts';
import {
  contenderId,
  HANDOVER_SECONDS,
  isQueueKey,
  LOCK_QUEUE_PREFIX,
} from '@circlet/shared/atomic/lock-format.ts';
import { type FullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import type { Acquire, Grant, LockAction, LockResult } from '../../core/locks/contract.ts';
import { PLACE_MS } from '../../core/locks/queue.ts';
import { HEARTBEAT_MS } from '../../core/watch/contract.ts';
import { atomicProblemOf } from '../../service/atomic-problems.ts';
import { problemWithoutClock } from '../../service/clock-unknown.ts';
import type { Client, CoordinatorPort, LockCall } from '../../service/port.ts';
import { invalidParameter, type Problem, Refused, withOutcome } from '../../service/problems.ts';
import { checkedIdempotency, digest8 } from '../../service/write-id.ts';
import { atomicKeyOf, bucketOf, keyInPath } from '../parse/key-path.ts';
import { booleanOf } from '../parse/query.ts';
import { leaseParam, lockWaitSeconds, optionalLeaseParam } from '../parse/quorum-params.ts';
import type { HandlerResult } from '../problem-response.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import type { HttpRequest } from '../request.ts';
import { type OpenWatches, SHUTTING_DOWN } from '../watch/open-watches.ts';
import { lockValueOf, renewedValueOf } from './value-headers.ts';
import { waitFor } from '../../telemetry/waits.ts';

export interface LockHandlerOptions {
  readonly port: Pick<CoordinatorPort, 'lock' | 'cluster'>;
  readonly watches: OpenWatches;
  readonly randomBytes: (count: number) => Uint8Array;
}

interface LockName {
  /** Who asks for it. */
  readonly client: Client;
  readonly bucket: string;
  readonly key: string;
  readonly stored: FullKey;
}

const TTL_SECONDS = 15;
const TTL_SECONDS_MAX = 86_400;
/** A queue that nobody writes may expire after this time. */
const RESERVE_SECONDS_MAX = PLACE_MS / 1_000;

/** Handles `/v1/locks/{bucket}/{key}`: validates a request, and ends its wait when the client can no longer be served. */
export class LockHandler {
  private readonly options: LockHandlerOptions;

  constructor(options: LockHandlerOptions) {
    this.options = options;
  }

  async acquire(request: HttpRequest): Promise<Reply> {
    const name = nameOf(request);
    const ttlSeconds = leaseSecondsOf(request, TTL_SECONDS);
    const named = namedContender(request, name);
    const action: Acquire = {
      kind: 'acquire',
      contender: named ?? contenderId(Buffer.from(this.options.randomBytes(8)).toString('hex'), ttlSeconds),
      isRepeatable: named !== undefined,
      ttlSeconds,
      waitMs: lockWaitSeconds(request.query) * 1_000,
      takesShortLease: takesShortLease(request),
      reserveMs: reserveMsOf(request, named),
      value: lockValueOf(request),
    };
    const result = action.waitMs > 0 ? await this.wait(request, name, action) : await this.run(name, action);
    const grant = grantIn(result);
    try {
      await this.checkClient(request, name);
    } catch (error) {
      if (grant.undo !== undefined)
        await this.run(name, { kind: 'release', holder: grant.holder, etag: grant.undo });
      throw error;
    }
    return grantReply(grant, ttlSeconds);
  }

  async renew(request: HttpRequest): Promise<Reply> {
    const name = nameOf(request);
    const { holder, ttlSeconds } = partsOf(leaseParam(request.query));
    if (leaseSecondsOf(request, ttlSeconds) !== ttlSeconds)
      throw invalidParameter('ttl', 'A renewal keeps the Circlet-TTL with which the lock was acquired.');
    const value = renewedValueOf(request);
    return grantReply(
      grantIn(await this.run(name, { kind: 'renew', holder, ttlSeconds, value })),
      ttlSeconds,
    );
  }

  async release(request: HttpRequest): Promise<HandlerResult> {
    const name = nameOf(request);
    const result = await this.run(name, releaseOf(request, name));
    if (result.kind === 'lost' && result.isFinal === true)
      return { problem: LOCK_LOST, headers: { [FINAL_HEADER]: 'true' } };
    if (result.kind !== 'ended') throw new Refused(problemOf(result));
    return { status: 204, headers: {}, body: null };
  }

  private async wait(request: HttpRequest, name: LockName, action: Acquire): Promise<LockResult> {
    const { watches } = this.options;
    let ending: unknown;
    let call: LockCall | undefined;
    const end = (error: unknown, isRedirected: boolean): void => {
      ending ??= error;
      call?.cancel(isRedirected);
    };
    let close: (() => void) | undefined;
    try {
      if (watches.isClosing) throw new Refused(RESUME_ELSEWHERE);
      close = watches.admit(request, name.bucket, 'wait', (problem = RESUME_ELSEWHERE) =>
        end(new Refused(problem), true),
      );
    } catch (error) {
      // A request that may not wait can still have a free lock.
      ending = error;
    }
    request.exchange.onClose(() => end(new Refused(LOCK_HELD), false));
    const check = (): void =>
      void this.checkClient(request, name).catch((error: unknown) => end(error, false));
    const timer = setInterval(check, HEARTBEAT_MS);
    try {
      call = this.begin(name, close === undefined ? { ...action, waitMs: 0 } : action);
      const { result, queuedMs = 0 } = await waitFor('lock', call.response);
      request.waitedMs = queuedMs;
      if (result.kind === 'held' && ending !== undefined) throw ending;
      return result;
    } finally {
      call = undefined;
      clearInterval(timer);
      close?.();
    }
  }

  /** Throws if the client can or may no longer be told that it has the lock. */
  private async checkClient(request: HttpRequest, { bucket }: LockName): Promise<void> {
    await this.options.watches.authenticateAgain(request);
    authorize(request, bucket);
    // No event reports a connection that closed before the handler began to listen.
    if (request.isDisconnected) throw new Refused(LOCK_HELD);
  }

  private async run(name: LockName, action: LockAction): Promise<LockResult> {
    return (await this.begin(name, action).response).result;
  }

  private begin({ client, stored }: LockName, action: LockAction): LockCall {
    const { port, watches } = this.options;
    const atMs = watches.nowMs;
    if (atMs !== undefined) return port.lock({ key: stored, action, atMs }, client);
    throw new Refused(
      problemWithoutClock(port.cluster, 'write', majorityOf(port.cluster.replicas), 'owners'),
    );
  }
}

function nameOf(request: HttpRequest): LockName {
  const name = keyInPath(request.path, LOCKS_PREFIX);
  const bucket = bucketOf(name);
  authorize(request, bucket);
  const stored = atomicKeyOf(name);
  const key = Buffer.from(splitKey(stored).key).toString();
  if (isQueueKey(stored))
    throw invalidParameter('key', `Keys that begin with "${LOCK_QUEUE_PREFIX}" hold the queues of locks.`);
  return { client: request, bucket, key, stored };
}

function authorize({ principal }: HttpRequest, bucket: string): void {
  principal.authorize('write', bucket);
  principal.authorize('read', bucket);
}

/**
 * Returns the contender that the request's Idempotency-Key names. The TTL is part of the name, so that no request
 * shortens the lease that another has returned. Earlier releases derive the same id.
 */
function namedContender(request: HttpRequest, { bucket, key }: LockName): string | undefined {
  // Ignoring the number would make all acquisitions of one writer the same owner.
  if (request.header('circlet-sequence'))
    throw invalidParameter(
      'sequence',
      'A lock takes no Circlet-Sequence. Send a new Idempotency-Key for each acquisition.',
    );
  const idempotency = checkedIdempotency(request.header('idempotency-key'), undefined);
  if (idempotency === undefined) return undefined;
  const ttlSeconds = leaseSecondsOf(request, TTL_SECONDS);
  const digest = digest8(request.principal.name, bucket, key, idempotency.key, `${ttlSeconds}`);
  return contenderId(Buffer.from(digest, 'latin1').toString('hex'), ttlSeconds);
}

function releaseOf(request: HttpRequest, name: LockName): LockAction {
  const lease = optionalLeaseParam(request.query);
  if (lease !== undefined) return { kind: 'release', holder: partsOf(lease).holder };
  const contender = namedContender(request, name);
  if (contender !== undefined) return { kind: 'giveUp', contender };
  throw invalidParameter(
    'lease',
    'Send the "lease" in the response that acquired the lock, or the Idempotency-Key and Circlet-TTL of its request.',
  );
}

function leaseSecondsOf(request: HttpRequest, byDefault: number): number {
  const text = request.header('circlet-ttl') || `${byDefault}`;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= TTL_SECONDS_MAX) return Number(text);
  throw invalidParameter(
    'ttl',
    `The Circlet-TTL of a lock must be a whole number of seconds from 1 to ${TTL_SECONDS_MAX}.`,
  );
}

function takesShortLease(request: HttpRequest): boolean {
  const takes = booleanOf(request.header('circlet-short-lease') || 'false');
  if (takes === undefined)
    throw invalidParameter('short_lease', 'Circlet-Short-Lease must be true or false.');
  return takes;
}

function reserveMsOf(request: HttpRequest, contender: string | undefined): number | undefined {
  const text = request.header('circlet-reserve');
  if (!text) return undefined;
  if (!/^[1-9]\d*$/.test(text) || Number(text) > RESERVE_SECONDS_MAX)
    throw invalidParameter(
      'reserve',
      `Circlet-Reserve must be a whole number of seconds from 1 to ${RESERVE_SECONDS_MAX}.`,
    );
  if (contender === undefined)
    throw invalidParameter(
      'reserve',
      'Circlet-Reserve needs an Idempotency-Key, by which a later request resumes the place.',
    );
  return Number(text) * 1_000;
}

function partsOf(lease: string): { readonly holder: string; readonly ttlSeconds: number } {
  const [holder = '', seconds] = lease.split('-');
  return { holder, ttlSeconds: Math.min(Number(seconds), TTL_SECONDS_MAX) };
}

function grantIn(result: LockResult): Grant {
  if (result.kind !== 'granted') throw new Refused(problemOf(result));
  return result;
}

function grantReply({ holder, token, value, waitedMs, isShort }: Grant, ttlSeconds: number): Reply {
  const body: LockBody = { lease: `${holder}-${ttlSeconds}`, token, ttlSeconds, waitedMs, value };
  return uncachedReply(200, isShort ? { ...body, ttlSeconds: HANDOVER_SECONDS, short: true } : body);
}

function problemOf(result: LockResult): Problem {
  switch (result.kind) {
    case 'failed':
      return withOutcome(
        atomicProblemOf(result.failure, { kind: 'delete', condition: undefined, identity: undefined }),
      );
    case 'held':
      return { ...LOCK_HELD, ...(result.by && { holder: result.by }) };
    case 'lost':
      return LOCK_LOST;
    case 'notALock':
      return NOT_A_LOCK;
    case 'late':
      return TIMED_OUT;
    default:
      throw new Error(`a request for a lock was answered as "${result.kind}"`);
  }
}

const LOCK_HELD: Problem = {
  code: 'lock_held',
  detail:
    'The lock has another owner. Send wait=SECONDS to wait for it, and repeat the request with the same Idempotency-Key to keep your place.',
};

const LOCK_LOST: Problem = {
  code: 'lock_lost',
  detail:
    'This lease has expired or was released, or the key of the lock was overwritten. Stop the work that the lock guards.',
};

const NOT_A_LOCK: Problem = {
  code: 'wrong_type',
  reason: 'not_a_lock',
  detail:
    'The atomic key of this name holds other data, which never expires. Give the lock a key of its own.',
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

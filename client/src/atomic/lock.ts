import { asCircletError, CircletError, invalidParameter, withOutcome } from '../errors.ts';
import { isTransient, pauseMsAfter } from '../final-refusal.ts';
import { abortable } from '../transport/abort.ts';
import type { SendOptions } from '../transport/call.ts';
import { within } from '../transport/deadline.ts';
import type { Http } from '../transport/http.ts';
import { pause } from '../transport/retry.ts';
import { backoffMs } from './backoff.ts';
import type { Lanes } from './lanes.ts';
import { Lease, type LeaseOptions } from './lease.ts';
import { type Grant, LockRequests, stopwatch } from './lock-requests.ts';
import { outageWarning } from './lock-warning.ts';
import type { LockOptions } from './types.ts';

export interface LockParts {
  readonly http: Http;
  readonly lanes: Lanes;
  readonly lockWaits: LockWaits;
}

export interface LockWaits {
  /** How many requests of this client wait for a lock. */
  count: number;
  /** The last lock for which one had to wait, and the time since it was granted. */
  last?: { readonly path: string; readonly ageMs: () => number };
}

const TTL_SECONDS = 15;
/** Timers take at most 24 days. */
const TTL_SECONDS_MAX = 86_400;

/** Of one request, and so the longest that a frozen coordinator goes unnoticed. The next request resumes its place. */
const WAIT_SECONDS_MAX = 10;
/** Time for the request that is in flight when `waitMs` ends, and for a single try while a replica fails over. */
const LAST_REQUEST_MS = 500;
const LIMIT_MS_MIN = 2_000;
/** Browsers and Workers allow six connections, and the requests that renew and release locks need some. */
const FEW_WAITS = 2;
/** A lock for which this client has had to wait is taken to be held for this long afterwards. */
const CONTENDED_MS = 200;

export async function acquire(
  bucket: string,
  key: string,
  parts: LockParts,
  given: LockOptions,
): Promise<Lease> {
  const { ttlSeconds = TTL_SECONDS, waitMs = Number.POSITIVE_INFINITY, renew = true, ...request } = given;
  if (!Number.isInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX)
    throw invalidParameter(`The ttlSeconds of a lock must be a whole number from 1 to ${TTL_SECONDS_MAX}.`);
  const requests = new LockRequests(parts.http, bucket, key, ttlSeconds);
  const limitMs = Math.max(LIMIT_MS_MIN, waitMs + LAST_REQUEST_MS);
  return await within(limitMs, `waitMs of ${waitMs}`, request, (bounded) =>
    new Acquisition(requests, parts, waitMs, { ...bounded, ttlSeconds, renew }).run(),
  );
}

/**
 * One call of `lock`. The coordinators keep the queue, so it only repeats its request. A request waits only if the lock
 * was held a moment ago, because those that do not wait get past a frozen coordinator quickly.
 */
class Acquisition {
  readonly #requests: LockRequests;
  readonly #parts: LockParts;
  readonly #waitMs: number;
  readonly #options: LeaseOptions & SendOptions;
  readonly #waitedMs = stopwatch();
  /** A request may have won the lock, or may still do so. */
  #isInDoubt = false;
  #hasPlace = false;

  constructor(requests: LockRequests, parts: LockParts, waitMs: number, options: LeaseOptions) {
    this.#requests = requests;
    this.#parts = parts;
    this.#waitMs = waitMs;
    this.#options = options;
  }

  async run(): Promise<Lease> {
    try {
      return await this.#contend();
    } catch (error) {
      const isOver = (this.#isInDoubt || this.#hasPlace) && (await this.#giveUp());
      throw withOutcome(error, this.#isInDoubt && !isOver ? 'unknown' : 'none');
    }
  }

  async #contend(): Promise<Lease> {
    const { signal } = this.#options;
    const { bucket, path } = this.#requests;
    const warn = outageWarning(bucket);
    const tryOnce = (): Promise<Grant> => this.#requests.acquire(0, this.#options);
    const { lanes, lockWaits } = this.#parts;
    const mayWait = (): boolean => this.#waitMs > 0 && lockWaits.count < waitsMax();
    let wasHeld = lockWaits.last?.path === path && lockWaits.last.ageMs() < CONTENDED_MS;
    // A short wait could end before the first response, although the lock is free.
    wasHeld &&= this.#waitMs >= LIMIT_MS_MIN && mayWait();
    // The lane lets a client's calls reach the queue in their order.
    let result = await this.#lease(() =>
      wasHeld ? this.#wait(this.#waitMs) : lanes.exclusive(path, signal, tryOnce),
    );
    for (let attempt = 1; result instanceof CircletError; attempt++) {
      const leftMs = this.#waitMs - this.#waitedMs();
      // A request that the end of the wait has cut short says nothing new.
      wasHeld = isHeld(result) || (wasHeld && leftMs <= 0 && result.code === 'deadline_exceeded');
      if (leftMs <= 0) throw wasHeld ? this.#heldError(result) : result;
      warn(wasHeld ? undefined : result);
      if (result.code === 'lock_held' && mayWait()) {
        result = await this.#lease(() => this.#wait(leftMs));
      } else {
        await pause(Math.min(leftMs, backoffMs(attempt) + pauseMsAfter(result)), signal);
        result = await this.#lease(tryOnce);
      }
    }
    return result;
  }

  async #wait(leftMs: number): Promise<Grant> {
    const { lockWaits } = this.#parts;
    const seconds = Math.min(WAIT_SECONDS_MAX, Math.ceil(leftMs / 1_000));
    lockWaits.count++;
    this.#hasPlace = true;
    try {
      // A timer can fire a millisecond early.
      const grant = await within(leftMs + 2, `waitMs of ${this.#waitMs}`, this.#options, (bounded) =>
        this.#requests.acquire(seconds, bounded),
      );
      if (grant.waitedMs > 0) lockWaits.last = { path: this.#requests.path, ageMs: stopwatch() };
      return grant;
    } finally {
      lockWaits.count--;
    }
  }

  /** Returns the lease, or an error after which the call goes on. */
  async #lease(request: () => Promise<Grant>): Promise<Lease | CircletError> {
    try {
      const grant = await request();
      this.#isInDoubt = true;
      return await Lease.begin(this.#requests, grant, this.#options);
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;
      this.#isInDoubt ||= error.outcome === 'unknown';
      if (isHeld(error) || isTransient(error)) return error;
      throw error;
    }
  }

  /** Returns whether the acquisition is known to be over. The caller's time is up, so it waits only briefly. */
  async #giveUp(): Promise<boolean> {
    const { timeoutMs, traceparent, endsAtMs = Number.POSITIVE_INFINITY } = this.#options;
    const send = (bounded: SendOptions): Promise<void> => this.#requests.giveUp(bounded);
    const sent = within(LIMIT_MS_MIN, 'time to give up', { timeoutMs, traceparent, isUrgent: true }, send);
    const isOver = sent.catch(asCircletError).then((failure) => failure === undefined);
    const graceMs = Math.min(LAST_REQUEST_MS, endsAtMs - performance.now());
    if (graceMs <= 0) return false;
    const wait = ({ signal }: SendOptions): Promise<boolean> => abortable(isOver, signal);
    return (await within(graceMs, 'time to give up', {}, wait).catch(asCircletError)) === true;
  }

  #heldError(cause: CircletError): CircletError {
    const message = `A lock in bucket ${JSON.stringify(this.#requests.bucket)} was not free within ${this.#waitMs} ms.`;
    return new CircletError(message, { code: 'lock_held', retryable: true, cause });
  }
}

/** Other data holds the key until someone deletes it. `lock_lost` means that a grant expired before it arrived. */
function isHeld({ code, problem }: CircletError): boolean {
  return code === 'lock_held' || code === 'lock_lost' || problem?.reason === 'not_a_lock';
}

/** A call beyond this number polls, and gets the lock only when the key is free. */
function waitsMax(): number {
  const host: { navigator?: { userAgent?: string } } = globalThis;
  return /^(?:Mozilla|Cloudflare)/.test(host.navigator?.userAgent ?? '') ? FEW_WAITS : Infinity;
}

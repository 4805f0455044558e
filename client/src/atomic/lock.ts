import { asCircletError, CircletError, invalidParameter, withOutcome } from '../errors.ts';
import { isTransient, pauseMsAfter } from '../final-refusal.ts';
import { abortable } from '../transport/abort.ts';
import type { SendOptions } from '../transport/call.ts';
import { within } from '../transport/deadline.ts';
import type { Http } from '../transport/http.ts';
import { pause } from '../transport/retry.ts';
import type { LockHolder } from '../types.ts';
import { backoffMs } from './backoff.ts';
import type { Lanes } from './lanes.ts';
import { Lease, type LeaseOptions } from './lease.ts';
import { type Grant, LockRequests, stopwatch } from './lock-requests.ts';
import { outageWarning } from './lock-warning.ts';
import type { LockOptions } from './types.ts';
import type { Ticket, WaitingRoom } from './waiting-room.ts';

export interface LockParts {
  readonly http: Http;
  readonly lanes: Lanes;
  readonly waitingRoom: WaitingRoom;
}

const TTL_SECONDS = 15;
/** Timers take at most 24 days. */
const TTL_SECONDS_MAX = 86_400;

/** Of one request, and so the longest that a frozen coordinator goes unnoticed. The next request resumes its place. */
const WAIT_SECONDS_MAX = 10;
/** Time for the request that is in flight when `waitMs` ends, and for a single try while a replica fails over. */
const LAST_REQUEST_MS = 500;
const LIMIT_MS_MIN = 2_000;
/** A timer can fire a millisecond early. */
const TIMER_SLACK_MS = 2;
const RESERVE_SECONDS_MAX = 15;
/** A lock for which this client has had to wait is taken to be held for this long afterwards. */
const CONTENDED_MS = 200;

export async function acquire(
  bucket: string,
  key: string,
  parts: LockParts,
  given: LockOptions,
): Promise<Lease> {
  const {
    ttlSeconds = TTL_SECONDS,
    waitMs = Number.POSITIVE_INFINITY,
    renew = true,
    value,
    ...request
  } = given;
  if (!Number.isInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX)
    throw invalidParameter(`The ttlSeconds of a lock must be a whole number from 1 to ${TTL_SECONDS_MAX}.`);
  const requests = new LockRequests(parts.http, bucket, key, ttlSeconds, value);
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
  /** As the last refusal named it. */
  #holder: LockHolder | undefined;

  constructor(requests: LockRequests, parts: LockParts, waitMs: number, options: LeaseOptions) {
    this.#requests = requests;
    this.#parts = parts;
    this.#waitMs = waitMs;
    this.#options = options;
  }

  async run(): Promise<Lease> {
    const { waitingRoom } = this.#parts;
    const ticket = waitingRoom.enter(this.#requests.path);
    try {
      return await this.#contend(ticket);
    } catch (error) {
      const isOver = (this.#isInDoubt || this.#hasPlace) && (await this.#giveUp());
      throw withOutcome(error, this.#isInDoubt && !isOver ? 'unknown' : 'none');
    } finally {
      waitingRoom.leave(ticket);
    }
  }

  async #contend(ticket: Ticket): Promise<Lease> {
    const { bucket, path } = this.#requests;
    const warn = outageWarning(bucket);
    const { waitingRoom } = this.#parts;
    const { lastContended } = waitingRoom;
    let wasHeld = lastContended?.path === path && lastContended.ageMs() < CONTENDED_MS;
    // A short wait could end before the first response, although the lock is free.
    wasHeld &&= this.#waitMs >= LIMIT_MS_MIN && waitingRoom.hasSlot(ticket);
    let result = await this.#lease(() => (wasHeld ? this.#wait() : this.#tryInOrder()));
    for (let attempt = 1; result instanceof CircletError; attempt++) {
      const leftMs = this.#leftMs();
      // A request that the end of the wait has cut short says nothing new.
      wasHeld = isHeld(result) || (wasHeld && leftMs <= 0 && result.code === 'deadline_exceeded');
      if (leftMs <= 0) throw wasHeld ? this.#heldError(result) : result;
      warn(wasHeld ? undefined : result);
      if (attempt > 1) waitingRoom.offerSlot(ticket);
      const failure: CircletError = result;
      result = await this.#lease(() => this.#repeat(ticket, failure, attempt));
    }
    return result;
  }

  async #repeat(ticket: Ticket, failure: CircletError, attempt: number): Promise<Grant> {
    const { signal } = this.#options;
    const { waitingRoom } = this.#parts;
    const hasOwner = failure.code === 'lock_held';
    if (!hasOwner) await pause(Math.min(this.#leftMs(), backoffMs(attempt) + pauseMsAfter(failure)), signal);
    await waitingRoom.rest(ticket, this.#leftMs() + TIMER_SLACK_MS, signal);
    if (!waitingRoom.hasSlot(ticket)) return await this.#tryInOrder();
    return await (hasOwner && this.#leftMs() > 0 ? this.#wait() : this.#try());
  }

  /** The lane lets a client's calls reach the queue in their order, and over one connection. */
  #tryInOrder(): Promise<Grant> {
    return this.#parts.lanes.exclusive(this.#requests.path, this.#options.signal, () => this.#try());
  }

  #try(): Promise<Grant> {
    const reserves = this.#parts.waitingRoom.isCrowded && this.#leftMs() > 0;
    return this.#requests.tryOnce(
      reserves ? this.#leftSeconds(RESERVE_SECONDS_MAX) : undefined,
      this.#options,
    );
  }

  async #wait(): Promise<Grant> {
    this.#hasPlace = true;
    const limitMs = this.#leftMs() + TIMER_SLACK_MS;
    const grant = await within(limitMs, `waitMs of ${this.#waitMs}`, this.#options, (bounded) =>
      this.#requests.wait(this.#leftSeconds(WAIT_SECONDS_MAX), bounded),
    ).catch(asCircletError);
    if (grant instanceof CircletError) {
      if (grant.code !== 'unauthorized') throw grant;
      // A token can end during a wait. The next request has a fresh one, and does not wait, so its refusal is final.
      this.#isInDoubt ||= grant.outcome === 'unknown';
      return await this.#try();
    }
    if (grant.waitedMs > 0)
      this.#parts.waitingRoom.lastContended = { path: this.#requests.path, ageMs: stopwatch() };
    return grant;
  }

  #leftMs(): number {
    return Math.max(0, this.#waitMs - this.#waitedMs());
  }

  #leftSeconds(max: number): number {
    return Math.max(1, Math.min(max, Math.ceil(this.#leftMs() / 1_000)));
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
      if (isHeld(error)) this.#holder = error.holder;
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
    return new CircletError(message, { code: 'lock_held', retryable: true, holder: this.#holder, cause });
  }
}

/** Other data holds the key until someone deletes it. `lock_lost` means that a grant expired before it arrived. */
function isHeld({ code, problem }: CircletError): boolean {
  return code === 'lock_held' || code === 'lock_lost' || problem?.reason === 'not_a_lock';
}

import { fromUtf8, toUtf8 } from '../bytes.ts';
import { asCircletError, CircletError, invalidParameter, withOutcome } from '../errors.ts';
import { isTransient, pauseMsAfter } from '../final-refusal.ts';
import { abortable } from '../transport/abort.ts';
import type { SendOptions } from '../transport/call.ts';
import { within } from '../transport/deadline.ts';
import { pause } from '../transport/retry.ts';
import type { RequestOptions } from '../types.ts';
import type { AtomicKey, AtomicOperations, Stored } from './atomic-key.ts';
import { backoffMs } from './backoff.ts';
import { handOver, type Owner, TURN_MS } from './handover.ts';
import type { Lanes } from './lanes.ts';
import { type Claim, Lease, stopwatch } from './lease.ts';
import { LockQueue } from './lock-queue.ts';
import { HANDOVER_SECONDS, idIn, newId, newValueFor } from './lock-value.ts';
import { outageWarning } from './lock-warning.ts';
import type { LockWatch, LockWatches } from './lock-watch.ts';
import type { LockOptions } from './types.ts';

/**
 * A lock is an atomic key with a TTL, and its value alone says who holds it. A contender creates the key if it can.
 * Otherwise it takes a place in the queue and watches the key, until an owner hands the lock over or the key is free.
 * Without a watch, as with a coordinator of an earlier release, it takes no place and polls.
 */

export interface LockParts {
  readonly raw: AtomicOperations;
  readonly lanes: Lanes;
  readonly lockWatches: LockWatches;
}

interface Terms<T> {
  readonly id: string;
  readonly ttlSeconds: number;
  readonly waitMs: number;
  /** Gives a claim its whole lease. Returns undefined if the claim has expired. */
  readonly begin: (owner: Owner, claim: Claim, request: RequestOptions) => Promise<T | undefined>;
  readonly attempt?: Attempt;
  /** Called before each further try, with the error of the last one if it failed. */
  readonly onRetry?: (error: CircletError | undefined) => void;
}

/**
 * A coordinator contends for an HTTP client, which may repeat its request. Other attempts with the same id may then run
 * before, beside or after this one, in any process.
 */
interface Attempt {
  /** The metadata of a key that this attempt creates. */
  readonly meta: Stored['meta'];
  /** How long the place stays reserved for the next attempt. */
  readonly reserveMs: number;
  /** These two may throw, which ends the attempt. */
  onWait(): void;
  onState(state: Stored): void;
  /** Called when the attempt no longer needs the place, before it leaves. */
  onEnd(): void;
  /** Whether an attempt that has not ended is known to need the place. */
  hasTwin(): boolean;
  /** Whether an attempt may have told the client that it owns the lock. */
  isGranted(state: Stored): boolean;
}

export const TTL_SECONDS = 15;
/** Timers take at most 24 days. */
export const TTL_SECONDS_MAX = 86_400;

/** Time for the request that is in flight when `waitMs` ends, and for a single try while a replica fails over. */
const LAST_REQUEST_MS = 500;
const LIMIT_MS_MIN = 2_000;

/** How long a waiter gives the watch to open before it polls. */
const OPEN_MS = 500;
/** The turns at a free lock get ever shorter, so that any number of dead waiters use up less than this many. */
const TURNS_MAX = 3;
/** A handover that was decided before a waiter left lands within this time, unless the cluster has a fault. */
const HANDOVER_MS = 500;

export async function acquire(target: AtomicKey, parts: LockParts, given: LockOptions): Promise<Lease> {
  const { ttlSeconds = TTL_SECONDS, waitMs = Number.POSITIVE_INFINITY, renew = true, ...request } = given;
  if (!Number.isInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX)
    throw invalidParameter(`The ttlSeconds of a lock must be a whole number from 1 to ${TTL_SECONDS_MAX}.`);
  const begin: Terms<Lease>['begin'] = (owner, claim, bounded) => {
    if (claim.ageMs() === Infinity) void owner.queue.readAhead(owner.id, bounded);
    return Lease.begin(target, claim, {
      ...bounded,
      ttlSeconds,
      renew,
      end: (etag, last) => handOver(owner, etag, last),
    });
  };
  const onRetry = outageWarning(target.bucket);
  return await contend(target, parts, { id: newId(ttlSeconds), ttlSeconds, waitMs, begin, onRetry }, request);
}

export async function contend<T extends object>(
  target: AtomicKey,
  parts: LockParts,
  terms: Terms<T>,
  request: RequestOptions,
): Promise<T> {
  const { waitMs } = terms;
  const limitMs = Math.max(LIMIT_MS_MIN, waitMs + LAST_REQUEST_MS);
  return await within(limitMs, `waitMs of ${waitMs}`, request, (bounded) =>
    new Contender(target, parts, terms, bounded).run(),
  );
}

export function ownerOf(id: string, target: AtomicKey, { raw, lanes, lockWatches }: LockParts): Owner {
  return { id, target, queue: new LockQueue(raw, lanes, target), watches: lockWatches };
}

/** One call of `lock`, or one request to a coordinator for a lock. */
class Contender<T extends object> {
  readonly #owner: Owner;
  readonly #lanes: Lanes;
  readonly #terms: Terms<T>;
  readonly #request: RequestOptions;
  readonly #waitedMs = stopwatch();
  #watch: LockWatch | undefined;
  /** The state of the key that the last try saw. */
  #seen: Stored | undefined;
  /** A write of this call may have made it the owner, or may still do so. */
  #isInDoubt = false;
  /** The value with which this call last tried to create the key. */
  #created: string | undefined;
  #hasQueued = false;
  /** The lock's owner when this call last wrote its place. */
  #queuedBehind: string | undefined;
  #served: readonly string[] | undefined;
  /** When this waiter first saw the lock free after this owner, by `#waitedMs`. */
  #free: { readonly after: string | undefined; readonly sinceMs: number } | undefined;

  constructor(target: AtomicKey, parts: LockParts, terms: Terms<T>, request: RequestOptions) {
    this.#owner = ownerOf(terms.id, target, parts);
    this.#lanes = parts.lanes;
    this.#terms = terms;
    this.#request = request;
  }

  async run(): Promise<T> {
    try {
      return await this.#contend().finally(() => {
        this.#watch?.places.forget(this.#owner.id);
        this.#terms.attempt?.onEnd();
      });
    } catch (error) {
      if (this.#hasQueued && !this.#terms.attempt?.hasTwin()) await this.#leave();
      throw this.#isInDoubt ? withOutcome(error, 'unknown') : error;
    } finally {
      this.#watch?.leave();
    }
  }

  async #contend(): Promise<T> {
    const { target, watches } = this.#owner;
    const { waitMs } = this.#terms;
    const { signal } = this.#request;
    // A client that has just handed the lock over knows that it is held.
    const known = watches.find(target);
    if (known?.status === 'live' && waitMs > 0) [this.#served, known.served] = [known.served, undefined];
    // An earlier attempt may have won the lock already.
    const first = () => (this.#terms.attempt ? this.#look() : this.#inTurn(() => this.#create()));
    let result = this.#served ? undefined : await this.#try(first);
    let wasHeld = false;
    for (let attempt = 1; result === undefined || result instanceof CircletError; attempt++) {
      // A last poll that was cut short says nothing new.
      wasHeld = result === undefined || (wasHeld && signal?.aborted === true);
      const leftMs = waitMs - this.#waitedMs();
      if (leftMs <= 0) {
        const message = `A lock in bucket ${JSON.stringify(target.bucket)} was not free within ${waitMs} ms.`;
        throw wasHeld
          ? new CircletError(message, { code: 'lock_held', retryable: true, cause: result })
          : result;
      }
      this.#terms.onRetry?.(result);
      if (result === undefined) await this.#untilNews(attempt, leftMs);
      else await pause(Math.min(leftMs, backoffMs(attempt) + pauseMsAfter(result)), signal);
      result = await this.#try(() => this.#look());
    }
    return result;
  }

  /** Returns the lease, undefined if it is not this contender's turn, or an error that may pass. */
  async #try(claimOf: () => Promise<Claim | undefined>): Promise<T | CircletError | undefined> {
    try {
      const claim = await claimOf();
      if (claim === undefined) return undefined;
      this.#isInDoubt = true;
      return await this.#terms.begin(this.#owner, claim, this.#request);
    } catch (error) {
      if (error instanceof CircletError && isTransient(error)) return error;
      throw error;
    }
  }

  async #untilNews(attempt: number, leftMs: number): Promise<void> {
    const { id, target, watches } = this.#owner;
    const isFirst = this.#watch === undefined;
    if (isFirst) this.#terms.attempt?.onWait();
    const watch = (this.#watch ??= watches.enter(target));
    const until = (holds: () => boolean, ms: number): Promise<void> =>
      watch.until(holds, Math.min(leftMs, ms), this.#request.signal);
    if (isFirst) return await until(() => watch.status !== 'opening', OPEN_MS);
    if (watch.status !== 'live') return await until(() => watch.status === 'live', backoffMs(attempt));
    const seen = this.#seen;
    const mayBeTurn = (): boolean => watch.state === undefined || watch.owner === id;
    // A free lock lasts only while a waiter ahead has its turn, and that one may leave or be dead.
    const ms = seen === undefined ? backoffMs(attempt) : watch.places.dueInMs(id);
    const isNews = (): boolean => watch.state !== seen && (seen === undefined || mayBeTurn());
    await until(() => watch.status !== 'live' || isNews(), ms);
  }

  /** Reading is cheaper for the cluster than a refused write, so a waiter writes only when the key is free. */
  async #look(): Promise<Claim | undefined> {
    const watch = this.#watch;
    const isLive = (): boolean => watch?.status === 'live';
    // A handover is too short to wait for a write of the queue. If this waiter has seen it before, it may have ended.
    const isHandedOver =
      isLive() && watch?.owner === this.#owner.id && watch.state !== undefined && watch.state !== this.#seen;
    if (watch !== undefined && !isHandedOver && (isLive() || this.#hasQueued)) await this.#keepPlace(watch);
    const claimIn = async (state: Stored | undefined): Promise<Claim | undefined> => {
      this.#seen = state;
      if (state !== undefined) return this.#claimIn(state);
      return (await this.#isFirstInLine()) ? await this.#create() : undefined;
    };
    if (isLive()) return await claimIn(watch?.state);
    return await this.#inTurn(async () => await claimIn(await this.#owner.target.read(this.#request)));
  }

  async #keepPlace(watch: LockWatch): Promise<void> {
    if (this.#waitedMs() >= this.#terms.waitMs) return;
    const { id, queue } = this.#owner;
    const served = this.#served ?? [];
    this.#served = undefined;
    const mayHavePlace = this.#hasQueued || (this.#terms.attempt?.reserveMs ?? 0) > 0;
    if (!mayHavePlace) this.#queuedBehind = watch.owner;
    this.#hasQueued = true;
    await watch.places.keep(id, this.#terms.ttlSeconds, this.#request.signal, async (due) => {
      const { owner } = watch;
      const mayHaveMissedTurn = mayHavePlace && owner !== undefined && owner !== this.#queuedBehind;
      // A place ahead of the owner's counts as served, so a renewal must move it to the end.
      const ahead = mayHaveMissedTurn ? await queue.aheadOf(owner, this.#request) : [];
      const isKept = await queue.keep(
        due,
        [...ahead.filter((each) => due.has(each)), ...served],
        this.#request,
      );
      if (isKept) this.#queuedBehind = owner;
      return isKept;
    });
  }

  /** A lock is free although clients wait if its owner died, or knew nothing of the queue. */
  async #isFirstInLine(): Promise<boolean> {
    if (!this.#hasQueued) return true;
    const { id, queue } = this.#owner;
    const after = this.#watch?.owner;
    if (this.#free === undefined || this.#free.after !== after)
      this.#free = { after, sinceMs: this.#waitedMs() };
    const { sinceMs } = this.#free;
    const { waiting = [] } = (await queue.read(after, this.#request)) ?? {};
    const at = waiting.findIndex((place) => place.id === id);
    const ahead = at === -1 ? waiting.length : at;
    const turns = (TURNS_MAX * ahead) / (ahead + TURNS_MAX - 1);
    return this.#waitedMs() - sinceMs >= turns * TURN_MS;
  }

  async #create(): Promise<Claim | undefined> {
    const { id, target } = this.#owner;
    const value = (this.#created = newValueFor(id));
    const ageMs = stopwatch();
    try {
      const options = {
        ...this.#request,
        ttlSeconds: this.#terms.ttlSeconds,
        contentType: 'application/json',
        meta: this.#terms.attempt?.meta,
      };
      const version = await target.swap(undefined, toUtf8(value), options);
      if (version !== undefined) return { ...version, value, ageMs };
      // The winner may be another attempt with this id.
      const found = this.#terms.attempt && (await target.read(this.#request));
      return found && this.#claimIn(found);
    } catch (error) {
      if (!(error instanceof CircletError) || error.outcome !== 'unknown') throw error;
      this.#isInDoubt = true;
      if (!isTransient(error) && error.code !== 'precondition_failed') throw error;
      const found = await target.read(this.#request);
      if (found === undefined && error.code !== 'precondition_failed') throw error;
      return found && this.#claimIn(found);
    }
  }

  /** A handover that has less than the lease counts as too old to use, so `Lease.begin` extends it. */
  #claimIn(state: Stored): Claim | undefined {
    this.#terms.attempt?.onState(state);
    if (idIn(state.value) !== this.#owner.id) return undefined;
    const value = fromUtf8(state.value) ?? '';
    const isWhole = value === this.#created || this.#terms.ttlSeconds <= HANDOVER_SECONDS;
    return { ...state, value, ageMs: isWhole ? this.#waitedMs : () => Infinity };
  }

  /** A client's calls keep their order. The requests to a coordinator have none. */
  #inTurn<R>(task: () => Promise<R>): Promise<R> {
    if (this.#terms.attempt) return task();
    return this.#lanes.exclusive(this.#owner.target.path, this.#request.signal, task);
  }

  /** Gives up the place, and passes the lock on if it arrives all the same. If this fails, both expire. */
  async #leave(): Promise<void> {
    const { id, target, queue, watches } = this.#owner;
    const { timeoutMs, traceparent } = this.#request;
    const send = (limitMs: number, step: (request: SendOptions) => Promise<void>) =>
      within<SendOptions, void>(limitMs, 'time to leave', { timeoutMs, traceparent }, step).catch(
        asCircletError,
      );
    const { attempt } = this.#terms;
    const isWanted = async (state: Stored, request: SendOptions): Promise<boolean> => {
      if (attempt === undefined) return false;
      if (attempt.isGranted(state) || attempt.hasTwin()) return true;
      const line = await queue.read(undefined, request);
      return line?.waiting.some((place) => place.id === id) === true;
    };
    const passOn = async (request: SendOptions): Promise<string | undefined> => {
      const found = await target.read(request);
      const holder = found && idIn(found.value);
      if (found !== undefined && holder === id && !(await isWanted(found, request)))
        await handOver(this.#owner, found.etag, request);
      return holder;
    };
    const left = send(2 * LIMIT_MS_MIN, async (request) => {
      await queue.leave(id, attempt?.reserveMs ?? 0, request);
      await passOn(request);
    });
    const watch = watches.enter(target);
    const finish = async (): Promise<void> => {
      await left;
      await watch.until(() => watch.owner === id, HANDOVER_MS, undefined);
      watch.leave();
      await send(LIMIT_MS_MIN, async (request) => {
        const line = await queue.read(await passOn(request), request);
        if (line !== undefined) await queue.tidy(line, request);
      });
    };
    void finish();
    // The caller's time is up, so it waits only briefly.
    await send(LAST_REQUEST_MS, async ({ signal }) => void (await abortable(left, signal)));
  }
}

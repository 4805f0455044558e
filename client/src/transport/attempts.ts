import { abortError, CircletError, withOutcome } from '../errors.ts';
import { responseError } from '../problems.ts';
import { onAbort } from './abort.ts';
import type { Call, Reply, SendOptions } from './call.ts';
import type { Coordinator } from './coordinators.ts';
import type { RetryPolicy } from './retry.ts';
import { TransportError, type TransportResponse } from './transport.ts';

export interface Attempt {
  readonly coordinator: Coordinator;
  /** Fires when the call no longer needs this attempt. */
  readonly controller: AbortController;
  readonly isFirst: boolean;
  /** Another attempt at this write may have been applied, or may still be. */
  readonly isRetry: boolean;
  /** The attempt follows a failure, while an earlier one is still in flight. */
  readonly isSideRetry: boolean;
  readonly beganMs: number;
  isSent: boolean;
  /** Called right before the request goes to the transport. Throws if it must not. */
  onSend(): void;
}

export interface AttemptsOptions {
  /** The coordinators, in the order in which to try them. */
  readonly order: readonly Coordinator[];
  readonly retry: RetryPolicy;
  readonly now: () => number;
  /** Whether one attempt can reach a coordinator twice (`Transport.mayResend`). */
  readonly mayResend: boolean;
  readonly send: (attempt: Attempt) => Promise<TransportResponse>;
}

/** How long a coordinator may be silent before the next is tried too. It halves with each, so the sum stays below a second. */
const HEDGE_MS_FIRST = 500;
const HEDGE_MS_MIN = 50;

/** An urgent request also hedges to the same URL, which may be a load balancer in front of one frozen coordinator. */
const URGENT_HEDGE_MS = 2_000;
const URGENT_IN_FLIGHT_MAX = 4;

/** An atomic key keeps a receipt for ten minutes. The other five are a margin for slow requests. */
const RECEIPT_MS = 5 * 60_000;
const TOO_LATE = 'The write got no response, and is too old to be sent again.';

/**
 * The attempts at one request. The next attempt begins
 *
 *    at once             after a network failure, until every URL has been tried
 *    after a backoff     after any other failure that may pass
 *    beside the others   when a coordinator is silent and the request is safe to repeat (a hedge)
 *
 * The first success ends the call, and so does an error that no attempt can mend.
 */
export class Attempts {
  readonly #call: Call;
  readonly #options: SendOptions;
  readonly #parts: AttemptsOptions;
  readonly #repeatUntilMs: number;
  readonly #inFlight = new Set<Attempt>();
  /** What each URL that gave no response did instead. */
  readonly #unreachable = new Map<string, TransportError>();
  #settle: ((result: { readonly reply: Reply } | { readonly error: unknown }) => void) | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #count = 0;
  /** How many of the attempts do not use up the retries: the hedges, and the misses that a response has followed. */
  #spared = 0;
  /** How many side retries have reached no coordinator, and are not yet spared. */
  #misses = 0;
  #position = 0;
  #anySent = false;
  /** An attempt that has ended may have been applied. */
  #mayBeApplied = false;
  #error: CircletError | undefined;
  #lastResponseError: CircletError | undefined;

  constructor(call: Call, options: SendOptions, parts: AttemptsOptions) {
    this.#call = call;
    this.#options = options;
    this.#parts = parts;
    this.#repeatUntilMs = call.hasReceipt ? parts.now() + RECEIPT_MS : Number.POSITIVE_INFINITY;
  }

  /** Throws a CircletError for a status of 400 or more. Its outcome covers all attempts. */
  run(): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const { signal } = this.#options;
      let unsubscribe: (() => void) | undefined;
      this.#settle = (result) => {
        this.#settle = undefined;
        clearTimeout(this.#timer);
        unsubscribe?.();
        for (const { controller } of this.#inFlight) controller.abort();
        if ('reply' in result) resolve(result.reply);
        else reject(result.error);
      };
      unsubscribe = onAbort(signal, () => this.#onAbort(signal as AbortSignal));
      if (this.#settle !== undefined) this.#begin();
    });
  }

  /** A caller whose limit is shorter than the wait for a hedge must not meet the same frozen coordinator again. */
  #onAbort(signal: AbortSignal): void {
    for (const { coordinator, beganMs, isSent } of this.#inFlight)
      if (isSent && coordinator.pool.respondedAtMs < beganMs) coordinator.onFailure(this.#parts.now());
    this.#fail(abortError(signal, this.#obstacle()));
  }

  #begin({ coordinator = this.#nextCoordinator(), isHedge = false } = {}): void {
    clearTimeout(this.#timer);
    if (coordinator === undefined) return;
    // An attempt that waits for a connection may be sent at any time.
    const isRetry = this.#call.isWrite && (this.#mayBeApplied || this.#inFlight.size > 0);
    const controller = new AbortController();
    const onSend = (): void => {
      // The token function or the wait for a connection can take long, and so can a machine's sleep.
      if (isRetry && this.#parts.now() > this.#repeatUntilMs)
        throw this.#error ?? new CircletError(TOO_LATE, { code: 'no_response' });
      attempt.isSent = true;
    };
    const isSideRetry = !isHedge && this.#inFlight.size > 0;
    const beganMs = performance.now();
    const isFirst = this.#count === 0;
    const attempt = {
      coordinator,
      controller,
      isFirst,
      isRetry,
      isSideRetry,
      beganMs,
      isSent: false,
      onSend,
    };
    this.#count++;
    if (isHedge) this.#spared++;
    this.#inFlight.add(attempt);
    this.#scheduleHedge(attempt);
    const hasEnded = (): boolean => this.#inFlight.delete(attempt) && this.#settle !== undefined;
    this.#parts
      .send(attempt)
      .then(
        (response) => hasEnded() && this.#onResponse(attempt, response),
        (thrown: unknown) => hasEnded() && this.#onThrown(attempt, thrown),
      )
      .catch((error: unknown) => this.#fail(error));
  }

  /** The next coordinator that has no attempt in flight. */
  #nextCoordinator(): Coordinator | undefined {
    const { order } = this.#parts;
    const next = (): Coordinator => order[this.#position++ % order.length] as Coordinator;
    for (let left = order.length; left > 0; left--) {
      const candidate = next();
      if (![...this.#inFlight].some(({ coordinator }) => coordinator === candidate)) return candidate;
    }
    return this.#options.isUrgent && this.#inFlight.size < URGENT_IN_FLIGHT_MAX ? next() : undefined;
  }

  #scheduleHedge({ coordinator, beganMs }: Attempt): void {
    const { order } = this.#parts;
    const { isUrgent } = this.#options;
    const hasOther = this.#inFlight.size < order.length;
    const { idempotent, neverHedges, replaces } = this.#call;
    if (!idempotent || neverHedges || replaces || !(isUrgent || hasOther)) return;
    const usualMs = hasOther ? HEDGE_MS_FIRST / 2 ** (this.#inFlight.size - 1) : URGENT_HEDGE_MS;
    const hedgeDelayMs = Math.max(HEDGE_MS_MIN, Math.min(usualMs, this.#leftMs() / 4));
    // A coordinator that responds to other requests is only busy, and hedges would add to the cluster's load.
    const check = (): void => {
      const silentMs = performance.now() - Math.max(beganMs, coordinator.pool.respondedAtMs);
      if (isUrgent || coordinator.pool.respondedAtMs < beganMs || silentMs >= hedgeDelayMs) {
        // With one URL, the hedge would take the next connection to the same machine.
        if (!hasOther) coordinator.closeIdle();
        this.#begin({ isHedge: true });
      } else this.#timer = setTimeout(check, hedgeDelayMs - silentMs);
    };
    this.#timer = setTimeout(check, hedgeDelayMs);
  }

  #onResponse(attempt: Attempt, response: TransportResponse): void {
    const call = this.#call;
    attempt.coordinator.onResponse();
    if (response.status < 400 || (response.status === 404 && call.mayBeMissing)) {
      this.#avoidOvertaken(attempt);
      return this.#settle?.({ reply: { ...response, afterUnknown: this.#isInDoubt() } });
    }
    const error = responseError(response, call.isWrite, attempt.coordinator.url);
    this.#lastResponseError = error;
    if (!error.retryable) this.#avoidOvertaken(attempt);
    if (response.headers['circlet-final'] === 'true') {
      if (call.refusal) call.refusal.isFinal = true;
      return this.#settle?.({ error: withOutcome(error, call.isWrite ? 'none' : undefined) });
    }
    // This response may be to the runtime's own repeat of a request that was applied.
    const hidesFirst = this.#parts.mayResend && call.isWrite && error.retryable;
    this.#mayBeApplied ||= error.outcome === 'unknown' || hidesFirst;
    // A hedge could still be applied after this refusal. The refusal of a retry is recorded, and stops it.
    if (call.hasReceipt && !error.retryable && !attempt.isRetry && this.#isInDoubt())
      return this.#begin({ coordinator: attempt.coordinator });
    // While A held the request through a stall, B may have been restarting. B's misses must not cost A its retry.
    if (this.#inFlight.size === 0) {
      this.#spared += this.#misses;
      this.#misses = 0;
    }
    this.#onFailure(error, false);
  }

  #onThrown({ coordinator, isSent, isSideRetry }: Attempt, thrown: unknown): void {
    const sent = thrown instanceof TransportError ? thrown.sent : isSent;
    this.#mayBeApplied ||= this.#call.isWrite && sent;
    if (!(thrown instanceof TransportError)) return this.#fail(thrown);
    coordinator.onFailure(this.#parts.now());
    this.#anySent ||= sent;
    if (isSideRetry && !sent) this.#misses++;
    this.#unreachable.set(coordinator.url, thrown);
    this.#onFailure(noResponse(this.#unreachable, this.#anySent), this.#count < this.#parts.order.length);
  }

  #onFailure(error: CircletError, failsOver: boolean): void {
    // A coordinator's error response explains a failure better than another URL's being unreachable.
    this.#error = error.code === 'unreachable' ? (this.#lastResponseError ?? error) : error;
    this.#options.onFailure?.(this.#error);
    const isSafe = this.#call.idempotent || !this.#mayBeApplied;
    if (!error.retryable || !isSafe || this.#options.isFinal?.(error)) return this.#fail(error);
    if (failsOver) return this.#begin();
    let delayMs = this.#parts.retry.delayMs(this.#count - this.#spared, error.retryAfterMs);
    if (delayMs !== undefined && this.#options.isUrgent) delayMs = Math.min(delayMs, this.#leftMs() / 4);
    if (delayMs === undefined || delayMs >= this.#leftMs()) return this.#giveUp();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#begin(), delayMs);
  }

  /** Begins no further attempt. One that is in flight can still succeed. */
  #giveUp(): void {
    if (this.#inFlight.size === 0) this.#fail(this.#error);
    else if (!this.#options.isUrgent) clearTimeout(this.#timer);
  }

  #fail(error: unknown): void {
    const outcome = this.#isInDoubt() ? 'unknown' : 'none';
    this.#settle?.({ error: this.#call.isWrite ? withOutcome(error, outcome) : error });
  }

  #isInDoubt(): boolean {
    return this.#mayBeApplied || (this.#call.isWrite && [...this.#inFlight].some(({ isSent }) => isSent));
  }

  /** Later calls try last the coordinators that had this request for longer and still have not responded. */
  #avoidOvertaken(winner: Attempt): void {
    for (const { coordinator, beganMs } of this.#inFlight)
      if (beganMs < winner.beganMs) coordinator.onFailure(this.#parts.now());
  }

  /** What kept the call from ending. */
  #obstacle(): string | undefined {
    const silent = [...this.#inFlight].map(({ coordinator }) => `${coordinator.url}: no response yet`);
    return [...new Set([this.#error?.message ?? [], silent].flat())].join('; ') || undefined;
  }

  #leftMs(): number {
    return (this.#options.endsAtMs ?? Number.POSITIVE_INFINITY) - performance.now();
  }
}

function noResponse(failures: ReadonlyMap<string, TransportError>, anySent: boolean): CircletError {
  const list = (textOf: (failure: TransportError) => string): string =>
    [...failures].map(([url, failure]) => `${url}: ${textOf(failure)}`).join('; ');
  return new CircletError(
    list(({ message }) => message),
    {
      code: anySent ? 'no_response' : 'unreachable',
      summary: list(({ message, silentMs }) =>
        silentMs === undefined ? message : `no answer within ${silentMs} ms`,
      ),
      retryable: true,
    },
  );
}

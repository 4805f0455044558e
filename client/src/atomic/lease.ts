import { fromUtf8, toUtf8 } from '../bytes.ts';
import { CircletError } from '../errors.ts';
import type { RequestOptions } from '../types.ts';
import type { AtomicKey } from './atomic-key.ts';
import type { Lock, Version } from './types.ts';

/** A write that created a lock. */
export interface Claim extends Version {
  readonly value: string;
  /** The time since the write was first sent. The cluster started its TTL no earlier. */
  readonly ageMs: () => number;
}

interface LeaseOptions extends RequestOptions {
  readonly ttlSeconds: number;
  readonly renew: boolean;
}

/** Shares of the TTL. The holder gives up before the end, because the cluster's clocks may disagree. */
const RENEW_AT = 1 / 3;
const RETRY_AFTER = 1 / 20;
const TRUSTED = 0.9;

/** A lock that is held. Every write names an ETag of the holder's own value, so none can touch another's lock. */
export class Lease implements Lock {
  readonly token: bigint;
  readonly #target: AtomicKey;
  readonly #value: string;
  readonly #options: LeaseOptions;
  readonly #request: RequestOptions;
  readonly #ttlMs: number;
  readonly #ended = new AbortController();
  #etag: string;
  #ageMs: () => number;
  #expiryTimer: ReturnType<typeof setTimeout> | undefined;
  #renewalTimer: ReturnType<typeof setTimeout> | undefined;
  #renewal: Promise<void> | undefined;
  #renewalError: unknown;
  #release: Promise<boolean> | undefined;

  private constructor(target: AtomicKey, claim: Claim, options: LeaseOptions) {
    this.token = claim.revision;
    this.#target = target;
    this.#value = claim.value;
    this.#etag = claim.etag;
    this.#ageMs = claim.ageMs;
    this.#options = options;
    this.#ttlMs = options.ttlSeconds * 1_000;
    // A coordinator that hangs must leave time to renew through another.
    const timeoutMs = options.timeoutMs ?? Math.min(5_000, Math.max(1_000, Math.floor(this.#ttlMs / 6)));
    this.#request = { timeoutMs, traceparent: options.traceparent };
  }

  /** Renews a claim that was slow to arrive. Returns undefined if it has expired. */
  static async begin(target: AtomicKey, claim: Claim, options: LeaseOptions): Promise<Lease | undefined> {
    const lease = new Lease(target, claim, options);
    if (claim.ageMs() > lease.#ttlMs * RENEW_AT && !(await lease.#extend(options.signal))) return undefined;
    if (lease.#leftMs() <= 0) return undefined;
    lease.#schedule();
    return lease;
  }

  /** It checks the clock, because the timer is late after the event loop was blocked or the machine slept. */
  get signal(): AbortSignal {
    if (this.#leftMs() <= 0) this.#expire();
    return this.#ended.signal;
  }

  readonly renew = (): Promise<void> =>
    (this.#renewal ??= this.#renewOnce().finally(() => (this.#renewal = undefined)));

  readonly release = (): Promise<boolean> => {
    if (!this.signal.aborted)
      this.#end(new CircletError('The lock was released.', { code: 'lock_released' }));
    return (this.#release ??= this.#whileOwn((etag) => this.#target.delete(etag, this.#request)).catch(
      (error: unknown) => {
        this.#release = undefined;
        throw error;
      },
    ));
  };

  /** Runs the work, and then releases the lock. */
  async during<R>(work: (lock: Lock) => R | Promise<R>): Promise<R> {
    let result: R;
    let wasHeld: boolean;
    try {
      result = await work(this);
    } finally {
      // The lease ends by itself. An error here would hide the result, and invite the caller to repeat the work.
      wasHeld = await this.release().catch(() => true);
    }
    const reason = this.signal.reason as CircletError;
    if (reason.code === 'lock_lost') throw reason;
    if (!wasHeld) throw this.#lost(TAKEN);
    return result;
  }

  async #renewOnce(): Promise<void> {
    const { signal } = this;
    try {
      if (!(await this.#extend(signal))) this.#end(this.#lost(TAKEN));
    } catch (error) {
      if (!signal.aborted) throw error;
    }
    signal.throwIfAborted();
    this.#renewalError = undefined;
    this.#schedule();
  }

  #extend(signal: AbortSignal | undefined): Promise<boolean> {
    const { ttlSeconds } = this.#options;
    const options = { ...this.#request, signal, ttlSeconds, contentType: 'application/json' };
    return this.#whileOwn(async (etag) => {
      const ageMs = stopwatch();
      const version = await this.#target.swap(etag, toUtf8(this.#value), options);
      if (version === undefined) return false;
      this.#etag = version.etag;
      this.#ageMs = ageMs;
      return true;
    }, signal);
  }

  /** Repeats a refused write while the key has this holder's value: a renewal may have changed the ETag unseen. */
  async #whileOwn(write: (etag: string) => Promise<boolean>, signal?: AbortSignal): Promise<boolean> {
    for (let etag = this.#etag; !(await write(etag)); ) {
      const found = await this.#target.read({ ...this.#request, signal });
      if (found === undefined || fromUtf8(found.value) !== this.#value) return false;
      ({ etag } = found);
    }
    return true;
  }

  #schedule(): void {
    clearTimeout(this.#expiryTimer);
    this.#expiryTimer = setTimeout(() => this.#expire(), this.#leftMs());
    this.#renewIn(this.#ttlMs * RENEW_AT - this.#ageMs());
  }

  #renewIn(delayMs: number): void {
    clearTimeout(this.#renewalTimer);
    if (!this.#options.renew || this.#ended.signal.aborted) return;
    const onError = (error: unknown): void => {
      this.#renewalError = error;
      this.#renewIn(this.#ttlMs * RETRY_AFTER);
    };
    this.#renewalTimer = setTimeout(() => void this.renew().catch(onError), Math.max(0, delayMs));
  }

  #leftMs(): number {
    return this.#ttlMs * TRUSTED - this.#ageMs();
  }

  #expire(): void {
    this.#end(this.#lost('its lease was not renewed in time', this.#renewalError));
  }

  /** Only the first reason counts. */
  #end(reason: CircletError): void {
    clearTimeout(this.#expiryTimer);
    clearTimeout(this.#renewalTimer);
    this.#ended.abort(reason);
  }

  #lost(why: string, cause?: unknown): CircletError {
    const message = `A lock in bucket ${JSON.stringify(this.#target.bucket)} is lost: ${why}.`;
    return new CircletError(message, { code: 'lock_lost', cause });
  }
}

const TAKEN = 'its key has expired, or has been overwritten or deleted';

/** Measures by both clocks and takes the longer: one stops while the machine sleeps, and the other can be set back. */
export function stopwatch(): () => number {
  const [wallMs, monotonicMs] = [Date.now(), performance.now()];
  return () => Math.max(Date.now() - wallMs, performance.now() - monotonicMs);
}

import { type AtomicBucket, type Entry, UNCHANGED } from '@circlet/client/index.ts';
import type { ClientRateLimitInfo } from 'express-rate-limit';
import { codeOf, roundingMsOf, ttlSecondsOf } from '../options.ts';

/**
 * Atomic counters that begin again after a window. The TTL ends a window of whole seconds. Any other window ends
 * before its counter expires, and the next hit then replaces the counter.
 */
export class Counters {
  readonly #hits: AtomicBucket<number>;
  readonly #ttlSeconds: number;
  readonly #roundingMs: number;
  /** The cluster's clock is at least this far ahead of `performance.now()`. This server's own date may be wrong. */
  #clockOffsetMs = Number.NEGATIVE_INFINITY;

  constructor(hits: AtomicBucket<number>, windowMs: number) {
    this.#hits = hits;
    this.#ttlSeconds = ttlSecondsOf(windowMs);
    this.#roundingMs = Math.max(0, roundingMsOf(windowMs));
  }

  async get(name: string): Promise<ClientRateLimitInfo | undefined> {
    const entry = await this.#hits.getEntry(name);
    return entry && !this.#hasEnded(entry) ? this.#infoOf(entry) : undefined;
  }

  async add(name: string, count: number): Promise<ClientRateLimitInfo> {
    const entry = await this.#increment(name, count);
    if (!this.#hasEnded(entry)) return this.#infoOf(entry);
    // The condition spares a new window that another server has begun.
    let ended: Entry<number> | undefined = entry;
    while (ended && ended.expiresAt === entry.expiresAt && !(await this.#hits.compareAndDelete(name, ended)))
      ended = await this.#hits.getEntry(name);
    return this.#infoOf(await this.#increment(name, count));
  }

  async subtract(name: string, count: number): Promise<void> {
    try {
      await this.#hits.increment(name, -count, { min: 0 });
    } catch (error) {
      // Some of the hits belong to a window that has ended.
      if (codeOf(error) !== 'out_of_range') throw error;
      const options = { ttlSeconds: this.#ttlSeconds, keepTtl: true };
      if (count > 1)
        await this.#hits.update(name, (hits) => (hits ? Math.max(0, hits - count) : UNCHANGED), options);
    }
  }

  async #increment(name: string, count: number): Promise<Entry<number>> {
    const entry = await this.#hits.incrementEntry(name, count, {
      ttlSeconds: this.#ttlSeconds,
      keepTtl: true,
    });
    const { value, expiresAt, ttlSeconds } = entry;
    if (expiresAt === undefined || ttlSeconds === undefined) return entry;
    const offsetMs = Date.parse(expiresAt) - ttlSeconds * 1000 - performance.now();
    // A new counter shows the cluster's time exactly. Beginning again from it keeps drift from adding up.
    this.#clockOffsetMs = value === count ? offsetMs : Math.max(this.#clockOffsetMs, offsetMs);
    return entry;
  }

  #hasEnded(entry: Entry<number>): boolean {
    const { resetTime } = this.#infoOf(entry);
    if (this.#roundingMs === 0 || resetTime === undefined) return false;
    return resetTime.getTime() <= performance.now() + this.#clockOffsetMs;
  }

  #infoOf({ value, expiresAt }: Entry<number>): ClientRateLimitInfo {
    const resetTime =
      expiresAt === undefined ? undefined : new Date(Date.parse(expiresAt) - this.#roundingMs);
    return { totalHits: value, resetTime };
  }
}

import type { ReadResult } from '../types.ts';
import { EARLY_MS_MAX, nowMs, type Timer, timerAt } from './clock.ts';

/** A read, with the time at which each of its siblings expires. */
export interface KeyState {
  readonly read: ReadResult;
  readonly endsAtMs: readonly number[];
}

interface Known {
  readonly version: string | undefined;
  readonly dueMs: number;
  timer?: Timer;
}

/** Nodes free an expired value within two minutes, and the stream then reports its key once more. */
const EXPIRED_MS = 180_000;

/** What a watch has told its consumer: the version of each live key, and when to look at that key again. */
export class KnownKeys {
  /** The keys whose time has come, with what is left of them. */
  readonly due = new Map<string, KeyState | undefined>();
  readonly #live = new Map<string, Known>();
  /** When each key expired, oldest first. */
  readonly #expired = new Map<string, number>();
  readonly #onDue: () => void;

  constructor(onDue: () => void) {
    this.#onDue = onDue;
  }

  keys(): Iterable<string> {
    return this.#live.keys();
  }

  /** Whether the consumer has this version, and keeps it until about `endMs`. */
  has(key: string, version: string | undefined, endMs: number): boolean {
    const known = this.#live.get(key);
    return version !== undefined && known?.version === version && endMs <= known.dueMs + EARLY_MS_MAX;
  }

  /** At `dueMs` the key enters `due`, with the state `rest`. */
  set(key: string, version: string | undefined, dueMs = Infinity, rest?: KeyState): void {
    this.delete(key);
    this.#expired.delete(key);
    const known: Known = { version, dueMs };
    this.#live.set(key, known);
    const check = (): void => {
      if (nowMs() < dueMs) known.timer = timerAt(dueMs, check);
      else {
        this.due.set(key, rest);
        this.#onDue();
      }
    };
    if (dueMs !== Infinity) known.timer = timerAt(dueMs, check);
  }

  /** Returns whether the key had a time set. */
  delete(key: string): boolean {
    const timer = this.#live.get(key)?.timer;
    clearTimeout(timer);
    this.#live.delete(key);
    this.due.delete(key);
    return timer !== undefined;
  }

  hasExpired(key: string): boolean {
    return this.#expired.has(key);
  }

  onExpired(key: string): void {
    this.#expired.set(key, nowMs());
  }

  forgetOldExpiries(): void {
    for (const [key, atMs] of this.#expired) {
      if (nowMs() - atMs < EXPIRED_MS) return;
      this.#expired.delete(key);
    }
  }

  close(): void {
    for (const { timer } of this.#live.values()) clearTimeout(timer);
  }
}

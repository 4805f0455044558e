import { abortError, CircletError } from '../errors.ts';
import { abortable, onAbort } from '../transport/abort.ts';
import { withDeadline } from '../transport/deadline.ts';
import type { ValueEntry } from '../types.ts';
import { type ChangesOptions, validUntilMs } from './changes.ts';
import { nowMs, type Timer, timerAt } from './clock.ts';
import type { Closable } from './raw-watch.ts';
import type { KeyChange, Mirror, MirrorOptions, MirrorStatus, WatchStatus } from './types.ts';

type Watch<T, E> = (options: ChangesOptions) => AsyncIterable<KeyChange<T, E>>;

/** A busy stream is often behind for a moment. Only a longer lag makes the mirror say that it is not current. */
const LAG_MS_MAX = 2_000;

/** Compilers use the second symbol where the runtime lacks the first. */
const ASYNC_DISPOSE: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose');

/** Resolves once the mirror has all live keys. */
export async function openMirror<T, E extends ValueEntry<T>>(
  watch: Watch<T, E>,
  options: MirrorOptions<T, E> & Closable,
): Promise<Mirror<T>> {
  let mirror!: LiveMap<T, E>;
  const synced = new Promise<void>((resolve, reject) => {
    mirror = new LiveMap(watch, options, resolve, reject);
  });
  try {
    await withDeadline(options, ({ signal }) => abortable(synced, signal));
    return mirror;
  } catch (error) {
    const isLate = error instanceof CircletError && error.code === 'deadline_exceeded';
    const failure = isLate ? LiveMap.explainDelay(mirror, error) : error;
    void mirror.close();
    throw failure;
  }
}

class LiveMap<T, E extends ValueEntry<T>> implements Mirror<T> {
  readonly #values = new Map<string, T>();
  readonly #errors = new Map<string, Error>();
  /** The watch reports an expiry, but late if the process is busy or paused. So each read checks the clock. */
  readonly #expiries = new Map<string, number>();
  /** No value expires before this time. */
  #firstExpiryMs = Infinity;
  /** The changes of an unfinished reset, which are applied all at once. */
  readonly #staged = new Map<string, KeyChange<T, E>>();
  readonly #stop = new AbortController();
  readonly #stopped: Promise<void>;
  /** Empty until the initial state is complete, or its delay has been reported. */
  #listeners: Pick<MirrorOptions<T, E>, 'onChange' | 'onStatus'> = {};
  #status: MirrorStatus = { current: false, closed: false, error: undefined };
  #isAccepted = false;
  #isSynced = false;
  /** Runs until the mirror is current for the first time. */
  readonly #startTimer: Timer;
  #lagTimer: Timer | undefined;
  #currentUntilMs = -Infinity;

  constructor(
    watch: Watch<T, E>,
    options: MirrorOptions<T, E> & Closable,
    onSynced: () => void,
    onEnd: (error: unknown) => void,
  ) {
    const { prefix, timeoutMs, traceparent } = options;
    const { signal } = this.#stop;
    this.#startTimer = setTimeout(() => {
      this.#listeners = { onChange: this.#listeners.onChange, onStatus: options.onStatus };
      tell(options.onStatus, this.#status);
    }, LAG_MS_MAX);
    const subscriptions = [options.signal, options.closed].map((each) =>
      onAbort(each, () => this.#end(undefined, each?.reason)),
    );
    const onStatus = (status: WatchStatus): void => {
      // The status after the one that ends the initial state says whether the stream is current.
      const wasSynced = this.#isSynced;
      this.#isAccepted = true;
      this.#onStatus(status);
      if (!wasSynced) return;
      this.#listeners = options;
      onSynced();
    };
    const changes = watch({ prefix, timeoutMs, traceparent, signal, onStatus, mayRepeatDeletes: true });
    this.#stopped = this.#follow(changes).finally(() => {
      for (const unsubscribe of subscriptions) unsubscribe();
      onEnd(this.error ?? abortError(signal));
    });
  }

  /** Adds to the error of a deadline why the mirror lacks its initial state. */
  static explainDelay<T, E extends ValueEntry<T>>(mirror: LiveMap<T, E>, late: CircletError): CircletError {
    const cause = mirror.error;
    const why = mirror.#isAccepted
      ? 'The watch is behind: too few nodes answer, or the keys take longer to send.'
      : 'No coordinator has accepted the watch.';
    const message = `${late.message} ${cause ? `The watch is reconnecting: ${cause.message}` : why}`;
    return new CircletError(message, { code: late.code, retryable: true, cause });
  }

  get current(): boolean {
    return this.#status.current && nowMs() < this.#currentUntilMs;
  }

  get closed(): boolean {
    return this.#status.closed;
  }

  get error(): Error | undefined {
    return this.#status.error;
  }

  get errors(): ReadonlyMap<string, Error> {
    return this.#errors;
  }

  get size(): number {
    const atMs = nowMs();
    if (atMs < this.#firstExpiryMs) return this.#values.size;
    this.#firstExpiryMs = Infinity;
    for (const [key, endMs] of this.#expiries) {
      if (endMs <= atMs) this.#values.delete(key);
      else this.#firstExpiryMs = Math.min(this.#firstExpiryMs, endMs);
    }
    return this.#values.size;
  }

  get(key: string): T | undefined {
    return this.has(key) ? this.#values.get(key) : undefined;
  }

  has(key: string): boolean {
    return this.#values.has(key) && !this.#hasExpired(key);
  }

  *keys(): MapIterator<string> {
    for (const [key] of this) yield key;
  }

  *values(): MapIterator<T> {
    for (const [, value] of this) yield value;
  }

  *entries(): MapIterator<[string, T]> {
    for (const entry of this.#values) if (!this.#hasExpired(entry[0])) yield entry;
  }

  [Symbol.iterator](): MapIterator<[string, T]> {
    return this.entries();
  }

  forEach(visit: (value: T, key: string, map: ReadonlyMap<string, T>) => void, thisArg?: unknown): void {
    for (const [key, value] of this) visit.call(thisArg, value, key, this);
  }

  close(): Promise<void> {
    this.#end(undefined);
    return this.#stopped;
  }

  [ASYNC_DISPOSE](): Promise<void> {
    return this.close();
  }

  /** Makes `console.log` print the entries. */
  [Symbol.for('nodejs.util.inspect.custom')](): Map<string, T> {
    return new Map(this);
  }

  #hasExpired(key: string): boolean {
    const endMs = this.#expiries.get(key);
    return endMs !== undefined && endMs <= nowMs();
  }

  async #follow(changes: AsyncIterable<KeyChange<T, E>>): Promise<void> {
    try {
      for await (const change of changes) {
        if (this.closed) return;
        // The delete of a key that the mirror does not show reveals nothing of a reset.
        const isHidden = change.type === 'delete' && !this.has(change.key) && !this.#errors.has(change.key);
        if (isHidden) this.#staged.delete(change.key);
        if (!this.#isSynced && !isHidden) this.#staged.set(change.key, change);
        else if (this.#apply(change)) tell(this.#listeners.onChange, change);
      }
    } catch (error) {
      this.#end(error as Error);
    }
  }

  #onStatus(status: WatchStatus): void {
    const { synced, current, error } = status;
    if (this.closed) return;
    const endsReset = synced && !this.#isSynced;
    this.#isSynced = synced;
    if (endsReset) {
      const applied = [...this.#staged.values()].filter((staged) => this.#apply(staged));
      this.#staged.clear();
      for (const change of applied) if (!this.closed) tell(this.#listeners.onChange, change);
    }
    this.#currentUntilMs = current
      ? (validUntilMs.get(status) as number)
      : Math.min(this.#currentUntilMs, nowMs() + LAG_MS_MAX);
    if (current || error !== undefined || !this.current) this.#setStatus({ current, error });
    else this.#lagTimer ??= timerAt(this.#currentUntilMs, () => this.#setStatus({ current: false }));
  }

  #setStatus(news: Partial<MirrorStatus>): void {
    const before = this.#status;
    if (before.closed) return;
    clearTimeout(this.#lagTimer);
    this.#lagTimer = undefined;
    this.#status = { ...before, ...news };
    if (this.#status.current || this.closed) clearTimeout(this.#startTimer);
    if (this.#status.current !== before.current || this.closed) tell(this.#listeners.onStatus, this.#status);
  }

  #end(error: Error | undefined, reason?: unknown): void {
    this.#stop.abort(reason);
    this.#staged.clear();
    this.#setStatus({ current: false, closed: true, error });
  }

  /** Returns whether the mirror has changed. */
  #apply(change: KeyChange<T, E>): boolean {
    const { key } = change;
    const existed = this.#values.has(key) || this.#expiries.has(key) || this.#errors.has(key);
    this.#expiries.delete(key);
    this.#errors.delete(key);
    // A key that is set again keeps its place, so that an iteration does not meet it twice.
    if (change.type === 'set') this.#values.set(key, change.value);
    else this.#values.delete(key);
    if (change.type === 'error') this.#errors.set(key, change.error);
    const endMs = validUntilMs.get(change);
    if (change.type === 'set' && endMs !== undefined) {
      this.#expiries.set(key, endMs);
      this.#firstExpiryMs = Math.min(this.#firstExpiryMs, endMs);
    }
    return existed || change.type !== 'delete';
  }
}

/** As with an event listener, an exception is reported as uncaught, and does not stop the mirror. */
function tell<News>(listener: ((news: News) => void) | undefined, news: News): void {
  try {
    listener?.(news);
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

import { abortError, CircletError } from '../errors.ts';
import { abortable, onAbort } from '../transport/abort.ts';
import { TIMER_MS_MAX, withDeadline } from '../transport/deadline.ts';
import type { Expiry, ValueEntry } from '../types.ts';
import type { Closable } from './raw-watch.ts';
import type { KeyChange, Mirror, MirrorOptions, MirrorStatus, WatchOptions, WatchStatus } from './types.ts';

type Watch<T, E> = (options: WatchOptions) => AsyncIterable<KeyChange<T, E>>;
type Timer = ReturnType<typeof setTimeout>;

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
  readonly #expiries = new Map<string, { readonly atMs: number; readonly timer: Timer }>();
  /** The changes of an unfinished reset, which are applied all at once. */
  readonly #staged = new Map<string, readonly [change: KeyChange<T, E>, endsAtMs: number | undefined]>();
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
    this.#stopped = this.#follow(watch({ prefix, timeoutMs, traceparent, signal, onStatus })).finally(() => {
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
    return this.#status.current;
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
    return this.#live().size;
  }

  get(key: string): T | undefined {
    return this.has(key) ? this.#values.get(key) : undefined;
  }

  /** A timer is late while the process is busy or the machine sleeps. */
  has(key: string): boolean {
    const expiry = this.#expiries.get(key);
    return this.#values.has(key) && (expiry === undefined || Date.now() < expiry.atMs);
  }

  keys(): MapIterator<string> {
    return this.#live().keys();
  }

  values(): MapIterator<T> {
    return this.#live().values();
  }

  entries(): MapIterator<[string, T]> {
    return this.#live().entries();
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

  /** A closed mirror has no timers, which would keep the process alive. */
  #live(): Map<string, T> {
    if (this.closed) for (const key of this.#expiries.keys()) if (!this.has(key)) this.#remove(key);
    return this.#values;
  }

  async #follow(changes: AsyncIterable<KeyChange<T, E>>): Promise<void> {
    try {
      for await (const change of changes) {
        if (this.closed) return;
        const endsAtMs = change.type === 'set' ? endOf(change) : undefined;
        if (!this.#isSynced) this.#staged.set(change.key, [change, endsAtMs]);
        else if (this.#apply(change, endsAtMs)) tell(this.#listeners.onChange, change);
      }
    } catch (error) {
      this.#end(error as Error);
    }
  }

  #onStatus({ synced, current, error }: WatchStatus): void {
    if (this.closed) return;
    const endsReset = synced && !this.#isSynced;
    this.#isSynced = synced;
    if (endsReset) {
      const applied = [...this.#staged.values()].filter((staged) => this.#apply(...staged));
      this.#staged.clear();
      for (const [change] of applied) if (!this.closed) tell(this.#listeners.onChange, change);
    }
    if (current || error !== undefined) this.#setStatus({ current, error });
    else if (this.current)
      this.#lagTimer ??= setTimeout(() => this.#setStatus({ current: false }), LAG_MS_MAX);
    else this.#setStatus({ error });
  }

  #setStatus(news: Partial<MirrorStatus>): void {
    const before = this.#status;
    if (before.closed) return;
    clearTimeout(this.#lagTimer);
    this.#lagTimer = undefined;
    this.#status = { ...before, ...news };
    if (this.current || this.closed) clearTimeout(this.#startTimer);
    if (this.current !== before.current || this.closed) tell(this.#listeners.onStatus, this.#status);
  }

  #end(error: Error | undefined, reason?: unknown): void {
    this.#stop.abort(reason);
    this.#staged.clear();
    for (const { timer } of this.#expiries.values()) clearTimeout(timer);
    this.#setStatus({ current: false, closed: true, error });
  }

  /** Returns whether the mirror has changed. */
  #apply(change: KeyChange<T, E>, endsAtMs: number | undefined): boolean {
    const { key } = change;
    const existed = this.#remove(key, change.type === 'set');
    if (change.type === 'error') this.#errors.set(key, change.error);
    if (change.type === 'set') this.#values.set(key, change.value);
    if (endsAtMs !== undefined) this.#expireAt(key, endsAtMs);
    return existed || change.type !== 'delete';
  }

  /** A key that is about to be set keeps its place, so that an iteration does not meet it twice. */
  #remove(key: string, keepsPlace = false): boolean {
    clearTimeout(this.#expiries.get(key)?.timer);
    this.#expiries.delete(key);
    return this.#errors.delete(key) || keepsPlace || this.#values.delete(key);
  }

  #expireAt(key: string, atMs: number): void {
    const onTime = (): void => {
      if (Date.now() < atMs) return this.#expireAt(key, atMs);
      this.#remove(key);
      tell(this.#listeners.onChange, { type: 'delete', key });
    };
    const timer = setTimeout(onTime, Math.max(0, Math.min(atMs - Date.now(), TIMER_MS_MAX)));
    this.#expiries.set(key, { atMs, timer });
  }
}

/** The TTL holds whatever this machine's clock says, but is rounded up. The instant only refines its last second. */
function endOf({ ttlSeconds, expiresAt }: Expiry): number | undefined {
  if (ttlSeconds === undefined) return undefined;
  const latestMs = Date.now() + ttlSeconds * 1000;
  return Math.max(latestMs - 1000, Math.min(latestMs, Date.parse(expiresAt ?? '') || latestMs));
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

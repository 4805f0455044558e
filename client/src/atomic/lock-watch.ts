import { asCircletError } from '../errors.ts';
import { abortable } from '../transport/abort.ts';
import { pause } from '../transport/retry.ts';
import { type AtomicKey, type AtomicOperations, type Stored, storedOf } from './atomic-key.ts';
import { LockPlaces } from './lock-places.ts';
import { idIn } from './lock-value.ts';

/** A worker that takes the lock in a loop finds the stream still open. */
const LINGER_MS = 100;
/** After a refusal, which may come from a coordinator that has yet to be upgraded. */
const REOPEN_MS = 10_000;
/** Browsers and Workers allow six connections, and the requests that renew and release locks need some. */
const FEW_STREAMS = 2;

/** The locks that a client waits for. All of its waiters for one lock share a stream. */
export class LockWatches {
  readonly #raw: AtomicOperations;
  readonly #open = new Map<string, LockWatch>();
  #streams = 0;

  constructor(raw: AtomicOperations) {
    this.#raw = raw;
  }

  find(lock: AtomicKey): LockWatch | undefined {
    return this.#open.get(lock.path);
  }

  /** The caller must call `leave` on the result. */
  enter(lock: AtomicKey): LockWatch {
    const watch = this.find(lock) ?? new LockWatch(() => this.#open.delete(lock.path));
    if (!this.#open.has(lock.path)) void this.#follow(lock, watch);
    this.#open.set(lock.path, watch);
    watch.enter();
    return watch;
  }

  async #follow(lock: AtomicKey, watch: LockWatch): Promise<void> {
    const { signal } = watch;
    const host: { navigator?: { userAgent?: string } } = globalThis;
    const streamsMax = /^(?:Mozilla|Cloudflare)/.test(host.navigator?.userAgent ?? '')
      ? FEW_STREAMS
      : Infinity;
    while (!signal.aborted) {
      // The waiters then poll, and their reads report any error that matters to them.
      if (this.#streams < streamsMax) await this.#stream(lock, watch).catch(asCircletError);
      watch.setStatus('down');
      await pause(REOPEN_MS, signal).catch(asCircletError);
    }
  }

  async #stream({ bucket, key }: AtomicKey, watch: LockWatch): Promise<void> {
    this.#streams++;
    let isQuiet = false;
    try {
      for await (const event of this.#raw.watch(bucket, { key, atomic: true, signal: watch.signal })) {
        if (event.type === 'change') watch.onChange(storedOf(event));
        if (event.type === 'disconnected') watch.setStatus('down');
        // A coordinator that has nothing to send and is not current has lost touch with the key's owners.
        if (event.type === 'cursor' && isQuiet) watch.setStatus(event.current ? 'live' : 'down');
        isQuiet = event.type === 'cursor';
      }
    } finally {
      this.#streams--;
    }
  }
}

/** What a client knows of a lock that it waits for. */
export class LockWatch {
  /** While it is `live`, `state` follows the lock's key. */
  status: 'opening' | 'live' | 'down' = 'opening';
  state: Stored | undefined;
  /** The id of the latest owner, also while the lock is free. */
  owner: string | undefined;
  /** Set when this client has just handed the lock over: the places that its next waiter should remove. */
  served: readonly string[] | undefined;
  readonly places: LockPlaces = new LockPlaces();
  readonly #closed = new AbortController();
  readonly signal: AbortSignal = this.#closed.signal;
  readonly #onClose: () => void;
  readonly #listeners = new Set<() => void>();
  #waiters = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(onClose: () => void) {
    this.#onClose = onClose;
  }

  enter(): void {
    this.#waiters++;
    clearTimeout(this.#timer);
  }

  leave(): void {
    if (--this.#waiters > 0) return;
    const close = (): void => {
      this.#onClose();
      this.#closed.abort();
    };
    if (this.status === 'live') this.#timer = setTimeout(close, LINGER_MS);
    else close();
  }

  onChange(state: Stored | undefined): void {
    this.state = state;
    if (state !== undefined) this.owner = idIn(state.value);
    this.setStatus('live');
  }

  setStatus(status: 'live' | 'down'): void {
    this.status = status;
    for (const listener of this.#listeners) listener();
  }

  /** Waits until the condition holds, but no longer than `ms`. */
  async until(holds: () => boolean, ms: number, signal: AbortSignal | undefined): Promise<void> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let listener!: () => void;
    const woken = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, Math.max(0, ms));
      listener = () => void (holds() && resolve());
    });
    this.#listeners.add(listener);
    try {
      listener();
      await abortable(woken, signal);
    } finally {
      clearTimeout(timer);
      this.#listeners.delete(listener);
    }
  }
}

import { callbackify } from 'node:util';
import { type AtomicBucket, CircletError, type RawClient } from 'circlet/client';
import session, { type SessionData } from 'express-session';
import { checked, clientOf, type StoreOptions, ttlSecondsOf } from './options.ts';

export type SessionStoreOptions = StoreOptions & {
  /** The lifetime of a session whose cookie has no `maxAge`: one day by default. */
  readonly ttlSeconds?: number | undefined;
};

type Callback<T = void> = (error: unknown, result?: T) => void;

/**
 * A store for express-session. Sessions are atomic keys, and one that was loaded is saved only if it still exists.
 * So a request that overlaps a logout cannot undo it, whether or not it changes the session.
 */
export class CircletStore extends session.Store {
  readonly #raw: RawClient;
  readonly #sessions: AtomicBucket<SessionData>;
  readonly #ttlSeconds: number;
  /** The id under which each session object is known to have been stored. */
  readonly #storedAs = new WeakMap<object, string>();

  constructor(given: SessionStoreOptions) {
    super();
    const { ttlSeconds = 86_400, ...options } = checked('CircletStore', given, ['ttlSeconds']);
    const client = clientOf(options);
    this.#raw = client.raw;
    this.#sessions = client.atomic(options.bucket ?? 'sessions');
    this.#ttlSeconds = ttlSeconds;
  }

  override createSession(
    ...[request, data]: Parameters<session.Store['createSession']>
  ): session.Session & SessionData {
    const loaded = super.createSession(request, data);
    this.#storedAs.set(loaded, loaded.id);
    return loaded;
  }

  get(id: string, done: Callback<SessionData | null>): void {
    run(done, async () => {
      const data = await this.#sessions.get(id);
      if (data !== undefined) this.#storedAs.set(data, id);
      return data ?? null;
    });
  }

  set(id: string, data: SessionData, done?: Callback): void {
    run(done, async () => {
      const ifMatch = this.#storedAs.get(data) === id ? '*' : undefined;
      const options = { ...this.#optionsFor(data), contentType: 'application/json', ifMatch };
      await this.#raw.put(this.#sessions.name, id, JSON.stringify(data), options).catch(unlessEnded);
      this.#storedAs.set(data, id);
    });
  }

  /** A raw call, so that the page views of one session do not wait for each other. */
  override touch(id: string, data: SessionData, done?: Callback): void {
    run(done, async () => void (await this.#raw.touch(this.#sessions.name, id, this.#optionsFor(data))));
  }

  destroy(id: string, done?: Callback): void {
    run(done, async () => void (await this.#sessions.delete(id)));
  }

  override all(done: Callback<Record<string, SessionData>>): void {
    run(done, async () => {
      const entries: [string, SessionData][] = [];
      for await (const entry of this.#sessions.entries()) entries.push(entry);
      return Object.fromEntries(entries);
    });
  }

  override length(done: Callback<number>): void {
    run(done, async () => {
      let count = 0;
      for await (const _ of this.#sessions.keys()) count++;
      return count;
    });
  }

  override clear(done?: Callback): void {
    run(done, async () => void (await this.#sessions.deleteAll()));
  }

  /** A stored cookie's `expires` is outdated after a touch, so the lifetime comes from `originalMaxAge`. */
  #optionsFor({ cookie }: SessionData): { readonly atomic: true; readonly ttlSeconds: number } {
    const ms = cookie?.originalMaxAge;
    return { atomic: true, ttlSeconds: typeof ms === 'number' ? ttlSecondsOf(ms) : this.#ttlSeconds };
  }
}

/** A call without a callback gets a warning for its error, where a rejection would end the process. */
function run<T>(done: Callback<T> | undefined, work: () => Promise<T>): void {
  callbackify(work)(done ?? ((error) => error && process.emitWarning(error)));
}

/** The session was destroyed or has expired since it was loaded, and its changes end with it. */
function unlessEnded(error: unknown): void {
  if (!(error instanceof CircletError && error.code === 'precondition_failed')) throw error;
}

import { callbackify } from 'node:util';
import { type AtomicBucket, type RawClient, UNCHANGED } from '@circlet/client/index.ts';
import session, { type SessionData } from 'express-session';
import { nameOf } from './names.ts';
import { checked, clientOf, codeOf, type StoreOptions, ttlSecondsOf, type WithWrapper } from './options.ts';
import { leftMsOf, liveSessionOf, settingsOf, type StoredSession, storedOf } from './stored-session.ts';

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
  readonly #sessions: AtomicBucket<StoredSession>;
  readonly #ttlSeconds: number;
  /** The id and the cookie's settings with which each session object is known to have been stored. */
  readonly #storedAs = new WeakMap<object, { readonly id: string; readonly settings: string }>();

  constructor(options: WithWrapper<SessionStoreOptions>);
  constructor(options: SessionStoreOptions);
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
    this.#remember(loaded.id, loaded);
    return loaded;
  }

  get(id: string, done: Callback<SessionData | null>): void {
    run(done, async () => {
      const entry = await this.#sessions.getEntry(await nameOf(id));
      const data = entry && liveSessionOf(entry.value, entry.expiresAt);
      if (data !== undefined) this.#remember(id, data);
      return data ?? null;
    });
  }

  set(id: string, data: SessionData, done?: Callback): void {
    run(done, async () => {
      const name = await nameOf(id);
      if (await this.#deleteIfExpired(name, data)) return;
      const ifMatch = this.#storedAs.get(data)?.id === id ? '*' : undefined;
      const stored = storedOf(id, name, data);
      const options = { ...this.#ttlOf(data), atomic: true, contentType: 'application/json', ifMatch };
      await this.#raw.put(this.#sessions.name, name, JSON.stringify(stored), options).catch(unlessEnded);
      this.#storedAs.set(data, { id, settings: settingsOf(stored) });
    });
  }

  /** express-session also calls this, and not `set`, for a request that has changed only the cookie. */
  override touch(id: string, data: SessionData, done?: Callback): void {
    run(done, async () => {
      const name = await nameOf(id);
      if (await this.#deleteIfExpired(name, data)) return;
      const known = this.#storedAs.get(data);
      if (known?.id === id && known.settings === settingsOf(data)) {
        // A raw call, so that the page views of one session do not wait for each other.
        await this.#raw.touch(this.#sessions.name, name, { ...this.#ttlOf(data), atomic: true });
        return;
      }
      const { cookie } = storedOf(id, name, data);
      await this.#sessions.update(
        name,
        (stored) => (stored ? { ...stored, cookie } : UNCHANGED),
        this.#ttlOf(data),
      );
      if (known?.id === id) this.#remember(id, data);
    });
  }

  /** For @fastify/session: saves the session only if nobody has destroyed or regenerated it. */
  compareAndSet(id: string, generation: string, data: SessionData, done?: Callback): void {
    run(done, async () => {
      const name = await nameOf(id);
      const replace = (stored: StoredSession | undefined): StoredSession => {
        if (stored && (stored['__fastifySessionMetadata']?.generation ?? id) === generation)
          return storedOf(id, name, data);
        throw Object.assign(new Error('The session has ended or has been regenerated.'), { code: 'ENOENT' });
      };
      await this.#sessions.update(name, replace, this.#ttlOf(data));
    });
  }

  destroy(id: string, done?: Callback): void {
    run(done, async () => void (await this.#sessions.delete(await nameOf(id))));
  }

  override all(done: Callback<Record<string, SessionData>>): void {
    run(done, async () => {
      const entries: [string, SessionData][] = [];
      const sessions = this.#sessions.entries({ onError: (error) => process.emitWarning(error) });
      for await (const { key, value, expiresAt } of sessions) {
        const data = liveSessionOf(value, expiresAt);
        if (data !== undefined) entries.push([value['circlet:id'] ?? key, data]);
      }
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

  #remember(id: string, data: SessionData): void {
    this.#storedAs.set(data, { id, settings: settingsOf(data) });
  }

  async #deleteIfExpired(name: string, data: SessionData): Promise<boolean> {
    const leftMs = leftMsOf(data);
    if (leftMs === undefined || leftMs > 0) return false;
    await this.#sessions.delete(name);
    return true;
  }

  #ttlOf(data: SessionData): { readonly ttlSeconds: number } {
    const leftMs = leftMsOf(data);
    return { ttlSeconds: leftMs === undefined ? this.#ttlSeconds : ttlSecondsOf(leftMs) };
  }
}

/** A call without a callback gets a warning for its error, where a rejection would end the process. */
function run<T>(done: Callback<T> | undefined, work: () => Promise<T>): void {
  callbackify(work)(done ?? ((error) => error && process.emitWarning(error)));
}

/** The session was destroyed or has expired since it was loaded, and its changes end with it. */
function unlessEnded(error: unknown): void {
  if (codeOf(error) !== 'precondition_failed') throw error;
}

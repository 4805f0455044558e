import { isTransient } from '../final-refusal.ts';
import type { RawClient } from '../raw.ts';
import { onAbort } from '../transport/abort.ts';
import type { ReadResult } from '../types.ts';
import { nowMs } from './clock.ts';
import { Inbox } from './inbox.ts';
import { type KeyState, KnownKeys } from './known-keys.ts';
import type { Closable } from './raw-watch.ts';
import type { KeyChange, RawWatchOptions, WatchOptions, WatchStatus } from './types.ts';

/** Turns a read into what `getEntry` returns. */
export type EntryOf<E> = (key: string, read: ReadResult) => Promise<E | undefined>;

export interface ChangesOptions extends WatchOptions, RawWatchOptions, Closable {
  /** A mirror ignores a repeated delete, so its watch keeps no names of expired keys. */
  readonly mayRepeatDeletes?: boolean;
}

/** Tells a mirror until when, by `nowMs()`, a value may be served or a status is current. */
export const validUntilMs = new WeakMap<object, number>();

/** How long after it was written a heartbeat counts. Its coordinator can be 8 s behind, which makes the bound of 15 s. */
const CURRENT_MS = 7_000;

/** Siblings are merged again this long before one of them expires, so that a mirror has the key without a gap. */
const MERGE_AHEAD_MS = 250;

/** The wait after a failed get of a key whose siblings did not fit its event. */
const REREAD_MS = 5_000;

/**
 * The changes of a handle's keys. It remembers the version and expiry of each live key, so that it yields only what
 * differs, and a delete for each key that has expired or is gone after a reset.
 */
export async function* watchChanges<T, E>(
  raw: RawClient,
  bucket: string,
  { onStatus, mayRepeatDeletes, ...options }: ChangesOptions,
  entryOf: EntryOf<E>,
): AsyncGenerator<KeyChange<T, E>, void, undefined> {
  const ended = new AbortController();
  const inbox = new Inbox(raw.watch(bucket, { ...options, signal: ended.signal }));
  const known = new KnownKeys(inbox.wake);
  const end = (): void => {
    ended.abort();
    known.close();
  };
  const subscriptions = [options.signal, options.closed].map((each) => onAbort(each, end));
  /** During a reset, the keys that it has yet to confirm. */
  let unconfirmed: Set<string> | undefined;
  // A caller with a cursor knows keys that this watch does not. To find those that are gone, it needs all of a reset.
  const isResumed = Boolean(options.cursor);
  let position = { synced: isResumed, cursor: options.cursor };
  /** When the last status stops being current. Infinite if it never was. */
  let staleAtMs = Infinity;

  const report = ({ error, ...news }: Partial<WatchStatus>, untilMs = -Infinity): void => {
    position = { ...position, ...news };
    staleAtMs = nowMs() < untilMs ? untilMs : Infinity;
    const status: WatchStatus = {
      ...position,
      error,
      get current() {
        return nowMs() < untilMs;
      },
    };
    validUntilMs.set(status, untilMs);
    onStatus?.(status);
  };

  /** Undefined if the consumer already has this state. */
  const changeTo = async (key: string, given?: KeyState): Promise<KeyChange<T, E> | undefined> => {
    const state = given && unexpired(given, nowMs());
    if (state === undefined || state.read.siblings.length + state.read.omitted === 0) {
      if (known.hasExpired(key)) return undefined;
      const hadTtl = known.delete(key) || state !== given;
      if (hadTtl && !mayRepeatDeletes) known.onExpired(key);
      return state ? await changeOf(key, entryOf(key, state.read)) : { type: 'delete', key };
    }
    const version = versionOf(state.read);
    const endMs = Math.min(...state.endsAtMs);
    if (known.has(key, version, endMs) && !(isResumed && unconfirmed)) return undefined;
    const change = await changeOf<T, E>(key, entryOf(key, state.read));
    if (nowMs() >= endMs) return await changeTo(key, state);
    const rest = endMs === Infinity ? undefined : unexpired(state, endMs);
    if (change.type === 'error' && isTransient(change.error))
      known.set(key, undefined, nowMs() + REREAD_MS, state);
    else if (rest?.read.omitted) known.set(key, version, endMs, rest);
    else if (rest?.read.siblings.length) known.set(key, version, endMs - MERGE_AHEAD_MS, rest);
    else known.set(key, version, endMs);
    if (endMs !== Infinity) validUntilMs.set(change, endMs);
    return change;
  };

  try {
    while (!ended.signal.aborted) {
      for (const [key, rest] of known.due) {
        known.due.delete(key);
        const change = await changeTo(key, rest);
        if (ended.signal.aborted) return;
        if (change !== undefined) yield change;
      }
      if (nowMs() >= staleAtMs) report({});
      const arrival = await inbox.take(staleAtMs);
      if (arrival === undefined) continue;
      const { event, atMs } = arrival;
      if (event === undefined || ended.signal.aborted) return;
      if (event.type === 'disconnected') report({ error: event.error });
      else if (event.type === 'cursor') {
        if (event.current) known.forgetOldExpiries();
        report({ cursor: event.cursor }, event.current ? atMs - event.ageMs + CURRENT_MS : undefined);
      } else if (event.type === 'reset') {
        unconfirmed = new Set(known.keys());
        report({ synced: false, cursor: undefined });
      } else if (event.type === 'synced') {
        for (const key of unconfirmed ?? []) {
          const change = await changeTo(key);
          if (change !== undefined) yield change;
          if (ended.signal.aborted) return;
        }
        unconfirmed = undefined;
        report({ synced: true });
      } else if (event.type === 'unreadable') {
        unconfirmed?.delete(event.key);
        known.set(event.key, undefined);
        yield { ...event, type: 'error' };
      } else {
        unconfirmed?.delete(event.key);
        const endsAtMs = event.expiresInMs.map((ms) => atMs + ms);
        const change = await changeTo(event.key, { read: event, endsAtMs });
        if (change !== undefined && !ended.signal.aborted) yield change;
      }
    }
  } finally {
    for (const unsubscribe of subscriptions) unsubscribe();
    end();
    await inbox.close();
  }
}

/** A touch leaves the tag alone, and a result that omits siblings has none. */
function versionOf({ etag, revision, siblings }: ReadResult): string | undefined {
  return etag && [etag, revision, siblings.length, ...siblings.map(({ expiresAt }) => expiresAt)].join();
}

function unexpired(state: KeyState, atMs: number): KeyState {
  const { read, endsAtMs } = state;
  if (endsAtMs.every((endMs) => endMs > atMs)) return state;
  const siblings = read.siblings.filter((_, i) => (endsAtMs[i] as number) > atMs);
  if (siblings.every(({ deleted }) => deleted)) return { read: { ...read, siblings: [] }, endsAtMs: [] };
  return { read: { ...read, siblings }, endsAtMs: endsAtMs.filter((endMs) => endMs > atMs) };
}

async function changeOf<T, E>(key: string, decoding: Promise<E | undefined>): Promise<KeyChange<T, E>> {
  try {
    const entry = await decoding;
    // The entry itself becomes the change, because `compareAndSet` recognises it.
    return entry ? Object.assign(entry, { type: 'set' as const, key }) : { type: 'delete', key };
  } catch (cause) {
    const error = cause instanceof Error ? cause : new Error('Decoding failed (see error.cause).', { cause });
    return { type: 'error', key, error };
  }
}

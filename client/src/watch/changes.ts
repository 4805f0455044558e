import type { RawClient } from '../raw.ts';
import type { ReadResult } from '../types.ts';
import type { Closable } from './raw-watch.ts';
import type { KeyChange, RawWatchOptions, WatchOptions, WatchStatus } from './types.ts';

/** Turns a read into what `getEntry` returns. */
export type EntryOf<E> = (key: string, read: ReadResult) => Promise<E | undefined>;

/**
 * The changes of a handle's keys. It remembers the version of each live key, so that a reset yields only what
 * differs, and a delete for each key that is gone.
 */
export async function* watchChanges<T, E>(
  raw: RawClient,
  bucket: string,
  { onStatus, ...options }: WatchOptions & RawWatchOptions & Closable,
  entryOf: EntryOf<E>,
): AsyncGenerator<KeyChange<T, E>, void, undefined> {
  const versions = new Map<string, string>();
  /** During a reset, the keys that it has yet to confirm. */
  let unconfirmed: Set<string> | undefined;
  // A caller with a cursor knows keys that this watch does not. To find those that are gone, it needs all of a reset.
  const isResumed = Boolean(options.cursor);
  let status: WatchStatus = { synced: isResumed, current: false, cursor: options.cursor, error: undefined };
  const report = (news: Partial<WatchStatus>): void => {
    status = { ...status, current: false, error: undefined, ...news };
    onStatus?.(status);
  };
  const hasEnded = (): boolean => options.signal?.aborted === true || options.closed?.aborted === true;

  for await (const event of raw.watch(bucket, options)) {
    if (event.type === 'disconnected') report({ error: event.error });
    else if (event.type === 'cursor') report({ current: event.current, cursor: event.cursor });
    else if (event.type === 'reset') {
      unconfirmed = new Set(versions.keys());
      report({ synced: false, cursor: undefined });
    } else if (event.type === 'synced') {
      for (const key of unconfirmed ?? []) {
        versions.delete(key);
        yield { type: 'delete', key };
        if (hasEnded()) return;
      }
      unconfirmed = undefined;
      report({ synced: true });
    } else {
      const { key, etag, siblings } = event;
      // A touch leaves the tag alone, and a result that omits siblings has none.
      const version = [etag, siblings.length, ...siblings.map(({ expiresAt }) => expiresAt)].join();
      const isKnown = !isResumed && etag !== undefined && versions.get(key) === version;
      if (unconfirmed?.delete(key) && isKnown) continue;
      if (siblings.length === 0) versions.delete(key);
      else versions.set(key, version);
      const change = await changeOf<T, E>(key, entryOf(key, event));
      if (hasEnded()) return;
      yield change;
    }
  }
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

// Written against the types of 0.2.0, in ways that the tests of that release do not cover.
import type { RawWatchEvent } from 'circlet/client';
import { KeyvCirclet } from 'circlet/keyv';
import type { KeyvStoreAdapter } from 'keyv';

type Entries = { key: string; value: string; ttl?: number }[];

export class PrefixedCache extends KeyvCirclet {
  override get<Value = string>(key: string): Promise<Value | undefined> {
    return super.get(`app:${key}`);
  }

  override getMany<Value = string>(keys: string[]): Promise<(Value | undefined)[]> {
    return super.getMany<Value>(keys.map((key) => `app:${key}`));
  }

  override setMany(entries: Entries): Promise<boolean[]>;
  override setMany(entries: Entries): Promise<void>;
  override setMany(entries: Entries): Promise<unknown> {
    return super.setMany(entries.map((entry) => ({ ...entry, key: `app:${entry.key}` })));
  }
}

export const adapterOf = (store: KeyvCirclet): KeyvStoreAdapter => store;

export function staleAfterMs(event: RawWatchEvent): number {
  if (event.type === 'cursor') return 15_000 - event.ageMs;
  if (event.type === 'change') return Math.min(...event.expiresInMs.map((ms) => ms));
  return event.type === 'unreadable' ? 0 : Number.POSITIVE_INFINITY;
}

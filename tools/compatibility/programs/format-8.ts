// Written against the types of 0.1.0, format 8, in ways that the tests of that release do not cover.
import type { RawWatchEvent } from 'circlet/client';
import { CircletStore } from 'circlet/express-rate-limit';
import { KeyvCirclet } from 'circlet/keyv';

export class CountingCache extends KeyvCirclet {
  calls = 0;

  override get(key: string): Promise<string | undefined> {
    this.calls++;
    return super.get(key);
  }

  override getMany(keys: string[]): Promise<(string | undefined)[]> {
    this.calls++;
    return super.getMany(keys);
  }

  override setMany(entries: { key: string; value: string; ttl?: number }[]): Promise<boolean[]> {
    this.calls++;
    return super.setMany(entries);
  }
}

export class SlowStore extends CircletStore {
  override init({ windowMs }: { windowMs: number }): void {
    super.init({ windowMs: 2 * windowMs });
  }
}

// @ts-expect-error -- The releases contradict each other: programs of 0.2.0 read `ageMs` as a number.
export const heartbeat: RawWatchEvent = { type: 'cursor', cursor: 'x', current: true };

export function siblingsIn(event: RawWatchEvent): number {
  switch (event.type) {
    case 'reset':
    case 'synced':
    case 'cursor':
    case 'disconnected':
      return 0;
    default:
      // @ts-expect-error -- A corrupt value ended the stream, which was wrong. It is now the event `unreadable`.
      return event.siblings.length;
  }
}

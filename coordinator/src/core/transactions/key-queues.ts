import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { callback, type Flow } from '../flow/flow.ts';

/** A transaction's place in the queues of all its keys. */
export interface Place {
  /** The number of queues in which it is not first. */
  behind: number;
  onFirst?: () => void;
}

/**
 * Lets one of a coordinator's transactions at a time use a key, in order of arrival (rule 54). A transaction joins all its
 * queues at once, so no two can wait for each other.
 */
export class KeyQueues {
  /** By key, as a binary string. */
  private readonly queues = new Map<string, Set<Place>>();

  join(keys: readonly FullKey[]): Place {
    const place: Place = { behind: 0 };
    for (const name of keys.map((key) => latin1(key))) {
      const queue = this.queues.get(name) ?? new Set();
      if (queue.size > 0) place.behind++;
      this.queues.set(name, queue.add(place));
    }
    return place;
  }

  *untilFirst(place: Place): Flow<void> {
    if (place.behind > 0) yield* callback<void>((done) => (place.onFirst = done));
  }

  /** Does nothing if the place has left this queue before. */
  leave(place: Place, key: FullKey): void {
    const name = latin1(key);
    const queue = this.queues.get(name) ?? new Set();
    const [first, second] = queue;
    queue.delete(place);
    if (queue.size === 0) this.queues.delete(name);
    if (first !== place || second === undefined) return;
    second.behind--;
    if (second.behind === 0) second.onFirst?.();
  }
}

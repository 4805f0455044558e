import { must } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';

/** A transaction's place in the queues of all its keys. */
export interface Place {
  /** Counts up in the order of arrival. */
  readonly number: number;
  /** The keys that it has not left, as binary strings. */
  readonly names: Set<string>;
  isRunning: boolean;
  onStart?: () => void;
}

interface KeyQueue {
  running: Place | undefined;
  /** In order of arrival. */
  readonly waiting: Set<Place>;
}

/**
 * Lets one of a coordinator's transactions at a time use a key (rule 54). A transaction gets all its keys at once, so no two
 * can wait for each other.
 *
 * A waiting transaction holds nothing: a later one overtakes it if its own keys are free. Otherwise an order that is far back
 * at a bestseller would hold up all orders of its other items. But a transaction that waits only for those that have
 * overtaken it reserves its keys, or small transactions could starve a large one.
 */
export class KeyQueues {
  /** By key, as a binary string. */
  private readonly queues = new Map<string, KeyQueue>();
  private lastNumber = 0;

  /** Returns how many transactions use the key or wait for it. */
  lengthOf(key: FullKey): number {
    const queue = this.queues.get(latin1(key));
    return queue === undefined ? 0 : queue.waiting.size + Number(queue.running !== undefined);
  }

  /** The place is running at once if it can. */
  join(keys: readonly FullKey[]): Place {
    const place = {
      number: ++this.lastNumber,
      names: new Set(keys.map((key) => latin1(key))),
      isRunning: false,
    };
    for (const name of place.names) {
      const queue = this.queues.get(name) ?? { running: undefined, waiting: new Set() };
      queue.waiting.add(place);
      this.queues.set(name, queue);
    }
    if (this.mayStart(place)) this.start(place);
    return place;
  }

  /** Leaves one key, or by default all. Does nothing for a key that the place has left before. */
  leave(place: Place, key?: FullKey): void {
    const names = (key === undefined ? [...place.names] : [latin1(key)]).filter((name) =>
      place.names.delete(name),
    );
    for (const name of names) {
      const queue = this.queueOf(name);
      if (queue.running === place) queue.running = undefined;
      else queue.waiting.delete(place);
    }
    for (const name of names) this.passOn(name);
  }

  private passOn(name: string): void {
    const { running, waiting } = this.queueOf(name);
    if (running !== undefined) return;
    if (waiting.size === 0) this.queues.delete(name);
    for (const place of waiting) if (this.mayStart(place)) return this.start(place);
  }

  private mayStart(place: Place): boolean {
    return [...place.names].every((name) => {
      const { running, waiting } = this.queueOf(name);
      const [first = place] = waiting;
      return running === undefined && (first === place || !this.hasReserved(first));
    });
  }

  private hasReserved(place: Place): boolean {
    return [...place.names].every((name) => {
      const { running, waiting } = this.queueOf(name);
      const [first] = waiting;
      return first === place && (running?.number ?? Infinity) > place.number;
    });
  }

  private start(place: Place): void {
    for (const name of place.names) {
      const queue = this.queueOf(name);
      queue.waiting.delete(place);
      queue.running = place;
    }
    place.isRunning = true;
    place.onStart?.();
  }

  private queueOf(name: string): KeyQueue {
    return must(this.queues.get(name), 'a place is in the queues of its keys');
  }
}

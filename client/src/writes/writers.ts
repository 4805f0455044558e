import { RecentMap } from './recent.ts';

/** The `Idempotency-Key` and `Circlet-Sequence` of one write, for all its attempts. */
export interface Lease {
  readonly idempotencyKey: string;
  readonly sequence: number;
  /** Call it when no further attempt will be made. */
  release(): void;
}

/**
 * Numbers writes so that retries are safe, within the server's rules (docs/reference/http-api.md, "Keys that are written often"):
 *
 * - A key stores an entry for each of its writers, so all clients of a process share the same few writer names.
 * - A writer may have one write of a key in flight, so a second concurrent write of that key takes the next name.
 * - A key keeps eight runs of consecutive numbers for a writer, so each key has its own counter.
 * - A number must never be reused. Only recent counters are kept, and a new one starts above all that were dropped.
 */
export class Writers {
  readonly #counters: RecentMap<number>;
  readonly #inFlight = new Set<string>();
  #highestDropped = 0;
  #name: string | undefined;

  constructor(capacity: number) {
    this.#counters = new RecentMap(capacity);
  }

  lease(keyPath: string): Lease {
    // Not in the constructor: Workers allow no random numbers while a module loads.
    this.#name ??= randomName();
    let writer = 0;
    while (this.#inFlight.has(`${writer}/${keyPath}`)) writer++;
    const id = `${writer}/${keyPath}`;
    const sequence = (this.#counters.get(id) ?? this.#highestDropped) + 1;
    this.#highestDropped = Math.max(this.#highestDropped, this.#counters.set(id, sequence) ?? 0);
    this.#inFlight.add(id);
    return {
      idempotencyKey: `${this.#name}-${writer}`,
      sequence,
      release: () => void this.#inFlight.delete(id),
    };
  }
}

/** `crypto.randomUUID` is missing on pages that are not served over HTTPS. */
export function randomName(): string {
  const words = crypto.getRandomValues(new Uint32Array(4));
  return Array.from(words, (word) => word.toString(16).padStart(8, '0')).join('');
}

export const processWriters = new Writers(10_000);

import { Lanes } from './lanes.ts';
import { PLACES_PER_WRITE } from './lock-queue.ts';

/** A waiter that died this long ago delays nobody. */
const PLACE_SECONDS_MAX = 15;
/** How soon a waiter tries again to get a place. */
const REJOIN_MS = 2_000;

interface Schedule {
  readonly seconds: number;
  /** By `performance.now()`. */
  dueMs: number;
}

/** Writes places, given as seconds by id, and returns whether it did. */
type Write = (places: ReadonlyMap<string, number>) => Promise<boolean>;

/** When one client's places in one queue are renewed. A waiter that writes its own takes along those that are due soon. */
export class LockPlaces {
  readonly #schedules = new Map<string, Schedule>();
  readonly #lanes = new Lanes();

  /** Takes a place, or renews it if that is due. */
  async keep(id: string, leaseSeconds: number, signal: AbortSignal | undefined, write: Write): Promise<void> {
    if (this.dueInMs(id) > 0) return;
    if (!this.#schedules.has(id))
      this.#schedules.set(id, { seconds: Math.min(leaseSeconds, PLACE_SECONDS_MAX), dueMs: 0 });
    await this.#lanes.exclusive('', signal, async () => {
      if (this.dueInMs(id) > 0) return;
      const batch = [...this.#schedules]
        .filter(([other, schedule]) => this.dueInMs(other) < intervalMs(schedule) / 2)
        .toSorted(([, a], [, b]) => a.dueMs - b.dueMs)
        .slice(0, PLACES_PER_WRITE);
      // Two attempts at one acquisition share an id, and the first may have ended while this one waited.
      if (batch.length === 0) return;
      const isKept = await write(new Map(batch.map(([other, { seconds }]) => [other, seconds])));
      // The others must not lose their order because this waiter gave up.
      if (signal?.aborted) return;
      for (const [, schedule] of batch)
        schedule.dueMs = performance.now() + Math.min(intervalMs(schedule), isKept ? Infinity : REJOIN_MS);
    });
  }

  dueInMs(id: string): number {
    return (this.#schedules.get(id)?.dueMs ?? 0) - performance.now();
  }

  forget(id: string): void {
    this.#schedules.delete(id);
  }
}

function intervalMs({ seconds }: Schedule): number {
  return (seconds * 1_000) / 3;
}

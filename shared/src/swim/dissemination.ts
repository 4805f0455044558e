import type { MemberUpdate } from './member.ts';

interface Entry {
  readonly update: MemberUpdate;
  readonly order: number;
  transmits: number;
}

/**
 * Returns how many of one node's messages carry an update: enough to reach all members epidemically (SWIM
 * 4.1).
 */
export function transmitLimit(members: number, multiplier: number): number {
  return multiplier * Math.ceil(Math.log10(members + 1));
}

/**
 * Updates waiting to be piggybacked: at most one per member, so the queue is never longer than the roster. A
 * newer update about a member replaces the older one and resets its count. The least transmitted go first,
 * then the newest, so fresh updates win under pressure and none starves.
 */
export class Dissemination {
  private readonly entries = new Map<string, Entry>();
  private order = 0;

  get size(): number {
    return this.entries.size;
  }

  enqueue(update: MemberUpdate): void {
    this.order += 1;
    this.entries.set(update.name, { update, order: this.order, transmits: 0 });
  }

  forget(name: string): void {
    this.entries.delete(name);
  }

  /**
   * Returns up to `max` updates for one message, none about `skip`. Each is dropped after its `limit`-th
   * transmission.
   */
  take(max: number, limit: number, skip: readonly string[] = []): MemberUpdate[] {
    const chosen = [...this.entries.values()]
      .filter((entry) => !skip.includes(entry.update.name))
      .toSorted((a, b) => a.transmits - b.transmits || b.order - a.order)
      .slice(0, max);
    for (const entry of chosen) {
      entry.transmits += 1;
      if (entry.transmits >= limit) this.entries.delete(entry.update.name);
    }
    return chosen.map((entry) => entry.update);
  }
}

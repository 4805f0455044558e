import { must } from '@circlet/shared/assert.ts';
import type { Tenant } from './tenant.ts';

export interface Weighed {
  readonly tenant: Tenant;
  /** What it costs, at least 1. See `costs.ts`. */
  readonly weight: number;
}

/**
 * A queue in which callers take turns, and within a caller its buckets. One tenant's items keep their order. A turn is
 * charged by its weight, so a tenant with heavy items gets fewer turns.
 */
export class FairQueue<Item extends Weighed> {
  size = 0;
  private readonly callers = new Rotation<Rotation<Set<Item>>>();

  add(item: Item): void {
    const { caller, bucket } = item.tenant;
    const buckets = this.callers.join(caller, () => new Rotation());
    buckets.join(bucket, () => new Set()).add(item);
    this.size++;
  }

  /** The item whose turn it is. */
  get next(): Item | undefined {
    return this.callers.next?.next?.values().next().value;
  }

  /** Returns the item of this tenant that has waited longest. */
  firstOf({ caller, bucket }: Tenant): Item | undefined {
    return this.callers.get(caller)?.get(bucket)?.values().next().value;
  }

  /** Removes an item that has had its turn, and charges its tenant for it. */
  serve(item: Item): void {
    const { caller, bucket } = item.tenant;
    this.callers.charge(caller, item.weight).charge(bucket, item.weight);
    this.remove(item);
  }

  /** Removes an item without a charge. */
  remove(item: Item): void {
    const { caller, bucket } = item.tenant;
    const buckets = must(this.callers.get(caller), 'the item is queued');
    const items = must(buckets.get(bucket), 'the item is queued');
    items.delete(item);
    this.size--;
    if (items.size === 0) buckets.leave(bucket);
    if (buckets.isEmpty) this.callers.leave(caller);
  }
}

/**
 * One level of self-clocked fair queuing (Golestani, 1994). Each member has the virtual time of its next turn, which moves on
 * by the weight of what it is served. A newcomer starts just after the present, so being idle earns nothing, and a stream
 * of newcomers cannot starve an old member.
 */
class Rotation<Queue> {
  private readonly members = new Map<string, { readonly queue: Queue; turnAt: number }>();
  private now = 0;

  get isEmpty(): boolean {
    return this.members.size === 0;
  }

  get next(): Queue | undefined {
    let first: { readonly queue: Queue; readonly turnAt: number } | undefined;
    for (const member of this.members.values())
      if (member.turnAt < (first?.turnAt ?? Infinity)) first = member;
    return first?.queue;
  }

  get(name: string): Queue | undefined {
    return this.members.get(name)?.queue;
  }

  join(name: string, newQueue: () => Queue): Queue {
    const member = this.members.get(name) ?? { queue: newQueue(), turnAt: this.now + 1 };
    this.members.set(name, member);
    return member.queue;
  }

  charge(name: string, weight: number): Queue {
    const member = must(this.members.get(name), 'only a member is served');
    this.now = Math.max(this.now, member.turnAt);
    member.turnAt += weight;
    return member.queue;
  }

  leave(name: string): void {
    this.members.delete(name);
  }
}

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

/** Bounds the memory of charges whose queue is empty. To forget one gives its tenant one early turn. */
const DEBTORS_MAX = 64;

interface Account<Queue> {
  readonly queue: Queue;
  turnAt: number;
}

/**
 * One level of self-clocked fair queuing (Golestani, 1994). Each account has the virtual time of its next turn, which moves on
 * by the weight of what it is served. A newcomer starts just after the present, so being idle earns nothing, and a stream
 * of newcomers cannot starve an old account.
 */
class Rotation<Queue> {
  private readonly accounts = new Map<string, Account<Queue>>();
  /** Those that left before their next turn was due, oldest first. Otherwise a tenant with one waiter would never pay. */
  private readonly debtors = new Map<string, Account<Queue>>();
  private now = 0;

  get isEmpty(): boolean {
    return this.accounts.size === 0;
  }

  get next(): Queue | undefined {
    let first: Account<Queue> | undefined;
    for (const account of this.accounts.values())
      if (account.turnAt < (first?.turnAt ?? Infinity)) first = account;
    return first?.queue;
  }

  get(name: string): Queue | undefined {
    return this.accounts.get(name)?.queue;
  }

  join(name: string, newQueue: () => Queue): Queue {
    const queue = this.get(name);
    if (queue !== undefined) return queue;
    const account = this.debtors.get(name) ?? { queue: newQueue(), turnAt: 0 };
    account.turnAt = Math.max(account.turnAt, this.now + 1);
    this.debtors.delete(name);
    this.accounts.set(name, account);
    return account.queue;
  }

  charge(name: string, weight: number): Queue {
    const account = must(this.accounts.get(name), 'only an open account is served');
    this.now = Math.max(this.now, account.turnAt);
    account.turnAt += weight;
    return account.queue;
  }

  leave(name: string): void {
    const account = must(this.accounts.get(name), 'only an open account leaves');
    this.accounts.delete(name);
    if (account.turnAt > this.now + 1) this.debtors.set(name, account);
    for (const oldest of this.debtors.keys()) {
      if (this.debtors.size <= DEBTORS_MAX) break;
      this.debtors.delete(oldest);
    }
  }
}

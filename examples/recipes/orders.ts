import type { AtomicBucket, Circlet } from 'circlet/client';

/** How many of each item an order wants. */
export type Items = Readonly<Record<string, number>>;

interface Stock {
  free: number;
  /** What orders have taken from `free`. Each order's record decides whether it comes back. */
  holds?: { order: string; count: number; sinceMs: number }[];
}

const sorted = (items: Items = {}) => Object.entries(items).toSorted(([a], [b]) => (a < b ? -1 : 1));

/** Takes all items of an order from stock, or none, without a transaction over several keys. */
export class Orders {
  readonly #stock: AtomicBucket<Stock>;
  /** A record is created once, and never changed. */
  readonly #orders: AtomicBucket<{ placed: boolean; items?: Items }>;
  readonly #patienceMs: number;

  constructor(circlet: Circlet, patienceMs = 60_000) {
    this.#stock = circlet.atomic('stock');
    this.#orders = circlet.atomic('orders');
    this.#patienceMs = patienceMs;
  }

  /** Returns whether the order is placed. After an error or a crash, it is safe to repeat. */
  async place(id: string, items: Items): Promise<boolean> {
    if (!Object.values(items).every((count) => Number.isInteger(count) && count > 0))
      throw new RangeError('A count must be a positive integer.');
    let placed = true;
    // In a fixed order, two orders cannot each hold what the other lacks.
    for (const [item, count] of sorted(items)) placed &&= await this.#hold(id, item, count);
    await this.#orders.create(id, { placed, items });
    const record = await this.#orders.get(id);
    if (record?.placed && JSON.stringify(sorted(record.items)) !== JSON.stringify(sorted(items)))
      throw new Error('An order with this id has other items.');
    return record?.placed === true;
  }

  async available(item: string): Promise<number> {
    return (await this.#settled(item, await this.#stock.get(item))).free;
  }

  async #hold(id: string, item: string, count: number): Promise<boolean> {
    const isMine = ({ order }: { order: string }): boolean => order === id;
    const stock = await this.#stock.update(item, async (stored) => {
      const settled = await this.#settled(item, stored);
      const { free, holds } = settled;
      // An order that has a record may have had its hold already, and must not get a second.
      if (free < count || holds.some(isMine) || (await this.#orders.has(id))) return settled;
      return { ...settled, free: free - count, holds: [...holds, { order: id, count, sinceMs: Date.now() }] };
    });
    return stock.holds?.find(isMine)?.count === count;
  }

  /** Cancels overdue orders, and drops the holds of all orders that have a record. */
  async #settled(item: string, stored: Stock = { free: 0 }): Promise<Required<Stock>> {
    const settled: Required<Stock> = { ...stored, holds: [] };
    for (const hold of stored.holds ?? []) {
      if (Date.now() - hold.sinceMs >= this.#patienceMs)
        await this.#orders.create(hold.order, { placed: false });
      const order = await this.#orders.get(hold.order);
      if (order === undefined) settled.holds.push(hold);
      else if (!order.placed || order.items?.[item] !== hold.count) settled.free += hold.count;
    }
    return settled;
  }
}

import { isDeepStrictEqual } from 'node:util';
import { type Circlet, TransactionError } from 'circlet/client';

/** How many of each item an order wants. */
export type Items = Readonly<Record<string, number>>;

/** Takes all items from stock, or none. Returns whether the order is placed, and is safe to repeat. */
export async function placeOrder(circlet: Circlet, id: string, items: Items): Promise<boolean> {
  if (!Object.values(items).every((count) => Number.isInteger(count) && count > 0))
    throw new RangeError('A count must be a positive integer.');
  const orders = circlet.atomic<Items>('orders');
  const stock = circlet.atomic<number>('stock');
  const order = circlet.transaction().create(orders, id, items);
  for (const [item, count] of Object.entries(items)) order.increment(stock, item, -count, { min: 0 });
  try {
    await order.commit();
    return true;
  } catch (error) {
    const refusal = error instanceof TransactionError && error.code;
    if (refusal === 'out_of_range') return false; // An item is sold out.
    if (refusal !== 'precondition_failed') throw error;
    // An earlier call has placed an order with this id.
    return isDeepStrictEqual(await orders.get(id), { ...items });
  }
}

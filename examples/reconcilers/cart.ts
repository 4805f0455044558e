import type { Merge, Samples } from 'circlet/reconcile';

/**
 * The shopping cart of the Dynamo paper, where an "add to cart" is never lost. In the paper, "deleted items
 * can resurface" (section 4.4): a cart without an item does not show whether the item was removed or never
 * added, so it returns from any sibling that still has it.
 *
 * This cart records removals explicitly. For each item, each device counts how many it has ever added and
 * removed, and neither count ever decreases. The quantity is the sum of `added - removed` over all devices. A
 * merge takes the maximum of each count, so no change is lost or counted twice. Each device must write its
 * changes in sequence, each with the context of its previous write.
 */
export const merge: Merge = (siblings) => {
  const merged: Cart = Object.create(null);
  for (const cart of siblings.map((sibling) => sibling.json())) {
    for (const [item, devices] of membersOf(cart)) {
      const counts = (merged[item] ??= Object.create(null));
      for (const [device, count] of membersOf(devices))
        counts[device] = highest(counts[device], count as Counts);
    }
  }
  return merged;
};

export const samples: Samples = [
  {},
  { tea: { phone: { added: 1, removed: 0 } } },
  { tea: { phone: { added: 1, removed: 0 }, laptop: { added: 2, removed: 1 } } },
  { tea: { phone: { added: 3, removed: 3 } }, cup: { laptop: { added: 1, removed: 0 } } },
];

/**
 * Counts by item, then by device. The objects have no prototype, because an item may have any name, such as
 * "constructor".
 */
type Cart = Record<string, Record<string, Counts>>;

interface Counts {
  readonly added: number;
  readonly removed: number;
}

/**
 * Throws for a value that is not a cart. The client then receives the unmerged siblings, so nothing is lost.
 */
function membersOf(value: unknown): [string, unknown][] {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new TypeError('the value is not a cart');
  return Object.entries(value);
}

function highest(known: Counts = { added: 0, removed: 0 }, { added, removed }: Counts): Counts {
  return { added: larger(known.added, added), removed: larger(known.removed, removed) };
}

/** An integer beyond 2^53 is a `bigint`, which `>` compares exactly and `Math.max` refuses. */
function larger(known: number, count: number): number {
  if (typeof count !== 'number' && typeof count !== 'bigint') throw new TypeError('a count is not a number');
  return count > known ? count : known;
}

/** Returns the quantity of each item, as a shop would display it. */
export function quantities(cart: Cart): Readonly<Record<string, number>> {
  const items = Object.entries(cart).map(([item, devices]) => {
    const counts = Object.values(devices);
    return [item, counts.reduce((sum, { added, removed }) => sum + added - removed, 0)] as const;
  });
  return Object.fromEntries(items.filter(([, quantity]) => quantity > 0));
}

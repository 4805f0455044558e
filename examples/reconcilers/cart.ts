import type { Merge, Samples } from 'circlet/reconcile';

/**
 * The shopping cart of the Dynamo paper, where an "add to cart" is never lost. There, "deleted items can resurface" (section 4.4): a cart
 * without an item does not say whether it was taken out or never put in, so the item comes back from any sibling that still has it.
 *
 * Here a removal is not a gap but a fact of its own: each device counts, for each item, how many it has ever put in and taken out,
 * and never counts down. There are `added - removed` in the cart, over all devices. Merged, each count is the highest that was seen, so
 * nothing that was put in or taken out is forgotten, and nothing counts twice. A device writes one change after the other, each with
 * the context of its last.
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

/** Item, then device. Without a prototype, as an item may have any name, such as "constructor". */
type Cart = Record<string, Record<string, Counts>>;

interface Counts {
  readonly added: number;
  readonly removed: number;
}

/** What is no cart is not merged, rather than lost: then the client gets the siblings. */
function membersOf(value: unknown): [string, unknown][] {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new TypeError('this is no cart');
  return Object.entries(value);
}

function highest(known: Counts = { added: 0, removed: 0 }, { added, removed }: Counts): Counts {
  return { added: Math.max(known.added, added), removed: Math.max(known.removed, removed) };
}

/** What a shop shows: how many of each item there are. */
export function quantities(cart: Cart): Readonly<Record<string, number>> {
  const items = Object.entries(cart).map(([item, devices]) => {
    const counts = Object.values(devices);
    return [item, counts.reduce((sum, { added, removed }) => sum + added - removed, 0)] as const;
  });
  return Object.fromEntries(items.filter(([, quantity]) => quantity > 0));
}

/**
 * A cart that can be merged: an observed-remove set. Each item that is added becomes a line with a new, random id. Removing a line sets it
 * to `null` and keeps the id, so a merge can tell a line that was removed from one that the other writer has not seen yet.
 */
export type Cart = Readonly<Record<string, string | null>>;

export type Line = readonly [id: string, product: string];

export function linesOf(cart: Cart = {}): Line[] {
  return Object.entries(cart).flatMap(([id, product]) => (product === null ? [] : [[id, product] as const]));
}

export function add(cart: Cart | undefined, product: string): Cart {
  return { ...cart, [crypto.randomUUID()]: product };
}

export function remove(cart: Cart | undefined, lines: readonly Line[]): Cart {
  return { ...cart, ...Object.fromEntries(lines.map(([id]) => [id, null])) };
}

/** Keeps every line, and a removal wins. The result does not depend on the order of the carts, or on how often one is merged. */
export function merge(carts: readonly Cart[]): Cart {
  const merged: Record<string, string | null> = {};
  for (const cart of carts)
    for (const [id, product] of Object.entries(cart)) if (merged[id] !== null) merged[id] = product;
  return merged;
}

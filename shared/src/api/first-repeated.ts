/** Returns the first item that has the id of an earlier one, in linear time. */
export function firstRepeated<T>(items: readonly T[], idOf: (item: T) => string): T | undefined {
  const seen = new Set<string>();
  for (const item of items) {
    const id = idOf(item);
    if (seen.has(id)) return item;
    seen.add(id);
  }
  return undefined;
}

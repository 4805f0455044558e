/**
 * The prefix of a value that holds a grow-only set, as a sorted list. Every writer reads the set first, so no
 * acknowledged element may be missing at the end. That check needs no knowledge of contexts.
 */
const SET_PREFIX = 'set:';

export function elementsOf(value: string): readonly number[] {
  if (!value.startsWith(SET_PREFIX)) return [];
  return value.slice(SET_PREFIX.length).split(',').filter(Boolean).map(Number);
}

export function withElement(sets: readonly (readonly number[])[], element: number): string {
  return SET_PREFIX + unionOf([...sets, [element]]).join(',');
}

export function unionOf(sets: readonly (readonly number[])[]): readonly number[] {
  return [...new Set(sets.flat())].toSorted((a, b) => a - b);
}

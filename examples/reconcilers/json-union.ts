import type { Merge, Samples } from 'circlet/reconcile';

/**
 * Keeps the contents of every sibling: objects are merged key by key, and arrays as sets. Of two different
 * scalars the greater wins (for strings, the later in sort order). The order of concurrent writes is unknown,
 * but this way all coordinators choose the same value.
 *
 * A member or element that one client removes comes back if another client writes concurrently.
 */
export const merge: Merge = (siblings) => {
  const values = siblings.map((sibling) => sibling.json());
  return values.reduce(unite, values[0]);
};

export const samples: Samples = [
  {},
  { name: 'Ada', tags: ['maths'], address: { city: 'London' } },
  { name: 'Ada L.', tags: ['engines', 'maths'], address: { city: 'London', street: "St James's Square" } },
  { name: null, tags: [2n ** 63n], age: 36 },
  { tags: 'none', age: '36', address: [{ city: 'London', since: 1835 }] },
];

type Members = Readonly<Record<string, unknown>>;

/** Merges two values. Merging a value with itself normalises it, by sorting its arrays. */
function unite(one: unknown, other: unknown): unknown {
  const [kind, otherKind] = [kindOf(one), kindOf(other)];
  if (kind !== otherKind) return kind > otherKind ? unite(one, one) : unite(other, other);
  if (kind === KINDS.indexOf('object')) return uniteObjects(one as Members, other as Members);
  if (kind === KINDS.indexOf('array')) return uniteSets(one as unknown[], other as unknown[]);
  return (one as string) > (other as string) ? one : other;
}

function uniteObjects(one: Members, other: Members): Members {
  const united = new Map(Object.entries(one).map(([key, value]) => [key, unite(value, value)]));
  // A missing member is merged with itself, which only normalises it.
  for (const [key, value] of Object.entries(other)) united.set(key, unite(united.get(key) ?? value, value));
  return Object.fromEntries(united);
}

function uniteSets(one: readonly unknown[], other: readonly unknown[]): unknown[] {
  const byText = new Map([...one, ...other].map((element) => [textOf(element), element]));
  return [...byText.keys()].toSorted().map((text) => byText.get(text));
}

/** Returns canonical JSON: equal values give the same text, whatever the order of their keys. */
function textOf(value: unknown): string {
  if (typeof value === 'bigint') return `${value}`;
  if (Array.isArray(value)) return `[${value.map(textOf).join()}]`;
  if (kindOf(value) !== KINDS.indexOf('object')) return JSON.stringify(value);
  const members = Object.entries(value as Members).toSorted(([a], [b]) => (a < b ? -1 : 1));
  return `{${members.map(([key, member]) => `${JSON.stringify(key)}:${textOf(member)}`).join()}}`;
}

/** The JSON types in ascending order. Of two values of different types, the higher type wins. */
const KINDS = ['null', 'boolean', 'number', 'string', 'array', 'object'];

function kindOf(value: unknown): number {
  if (value === null) return 0;
  // An integer beyond 2^53 is a `bigint`.
  if (typeof value === 'bigint') return KINDS.indexOf('number');
  return KINDS.indexOf(Array.isArray(value) ? 'array' : typeof value);
}

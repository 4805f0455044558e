import { decodePatch, type PatchOperation } from './patch-codec.ts';
import { membersOf } from './patch-json.ts';

export type PatchRefusal = 'wrong_type' | 'out_of_range';

export type PatchResult =
  /** `counter` is the result of the first increment. */
  | { readonly kind: 'applied'; readonly value: Uint8Array; readonly counter: number | undefined }
  /** `index` is the position of the first operation that cannot be applied. */
  | { readonly kind: 'refused'; readonly reason: PatchRefusal; readonly index: number };

/**
 * Applies all operations of an encoded patch to a JSON value, or none. `current` is undefined if the key has
 * no value. What is absent counts as 0, an empty set or an empty object. The caller checks the result's size.
 */
export function applyPatch(current: Uint8Array | undefined, patch: Uint8Array): PatchResult {
  const operations = decodePatch(patch);
  // The value is the only member of a wrapper, so that an empty path needs no case of its own.
  const wrapper: Members = new Map();
  const [first] = operations;
  const replacesAll = first?.op === 'set' && first.path.length === 0;
  if (current !== undefined && !replacesAll) {
    const text = jsonTextOf(current);
    if (text === undefined) return { kind: 'refused', reason: 'wrong_type', index: 0 };
    wrapper.set(ROOT, text);
  }
  let counter: number | undefined;
  for (const [index, operation] of operations.entries()) {
    if (!wrapper.has(ROOT) && operation.op === 'remove' && operation.path.length === 0)
      wrapper.set(ROOT, '[]');
    const result = apply(wrapper, operation);
    if (typeof result === 'string') return { kind: 'refused', reason: result, index };
    counter ??= result;
  }
  return { kind: 'applied', value: encoder.encode(textOf(wrapper.get(ROOT) ?? '{}')), counter };
}

/**
 * A part of the value. It stays JSON text until an operation opens it as an object or a set, so all other
 * parts are written back unchanged. A Map gives `__proto__` no special meaning.
 */
type Part = string | Members | Set<string>;
type Members = Map<string, Part>;

const ROOT = '';

/** Returns why the operation is refused, or the result of an increment. */
function apply(wrapper: Members, operation: PatchOperation): PatchRefusal | number | undefined {
  const onlyRemoves = operation.op === 'remove' || operation.op === 'unset';
  let parent = wrapper;
  let name = ROOT;
  for (const next of operation.path) {
    const part = parent.get(name);
    if (part === undefined && onlyRemoves) return undefined;
    const members = asObject(part ?? '{}');
    if (members === undefined) return 'wrong_type';
    parent.set(name, members);
    parent = members;
    name = next;
  }
  const part = parent.get(name);
  if (part === undefined && onlyRemoves) return undefined;
  if (operation.op === 'increment') {
    const sum = incremented(part ?? '0', operation);
    if (typeof sum === 'number') parent.set(name, `${sum}`);
    return sum;
  }
  if (operation.op === 'set') parent.set(name, operation.json);
  else if (operation.op === 'unset') parent.delete(name);
  else {
    const set = asSet(part ?? '[]');
    if (set === undefined) return 'wrong_type';
    for (const value of operation.values) {
      if (operation.op === 'add') set.add(value);
      else set.delete(value);
    }
    parent.set(name, set);
  }
  return undefined;
}

/** Some encoders write the integer 1 as `1.0`. */
const INTEGER = /^-?\d+(?:\.0+)?$/;

function incremented(
  part: Part,
  { by, min, max }: Extract<PatchOperation, { op: 'increment' }>,
): number | PatchRefusal {
  if (typeof part !== 'string' || !INTEGER.test(part)) return 'wrong_type';
  const before = Number(part);
  const sum = before + by;
  const isExact = Number.isSafeInteger(before) && Number.isSafeInteger(sum);
  return isExact && sum >= (min ?? sum) && sum <= (max ?? sum) ? sum : 'out_of_range';
}

function asObject(part: Part): Members | undefined {
  if (typeof part === 'string') return part.startsWith('{') ? membersOf(part) : undefined;
  return part instanceof Map ? part : undefined;
}

function asSet(part: Part): Set<string> | undefined {
  if (typeof part !== 'string') return part instanceof Set ? part : undefined;
  if (!part.startsWith('[')) return undefined;
  const elements = JSON.parse(part) as unknown[];
  return elements.every((element) => typeof element === 'string') ? new Set(elements) : undefined;
}

function textOf(part: Part): string {
  if (typeof part === 'string') return part;
  if (part instanceof Set) return JSON.stringify([...part].toSorted(byCodePoint));
  return `{${Array.from(part, ([name, member]) => `${JSON.stringify(name)}:${textOf(member)}`).join(',')}}`;
}

/** Orders strings as their UTF-8 bytes, like the keys of a listing. JavaScript's `<` compares UTF-16 units. */
function byCodePoint(a: string, b: string): number {
  const shared = Math.min(a.length, b.length);
  for (let i = 0; i < shared; i++) {
    const difference = (a.codePointAt(i) as number) - (b.codePointAt(i) as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/** Returns undefined unless the bytes are JSON in UTF-8. A PUT may have stored anything. */
function jsonTextOf(bytes: Uint8Array): string | undefined {
  try {
    const text = decoder.decode(bytes);
    JSON.parse(text);
    return text.trim();
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return undefined;
    throw error;
  }
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });

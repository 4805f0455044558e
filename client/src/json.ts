import { toUtf8 } from './bytes.ts';
import { plainText, type Speller } from './json-numbers.ts';

/** Why a value has no bytes. The path stays out of the message, because field names can be user data. */
export class Unstorable extends Error {
  readonly path: readonly (string | number)[];

  constructor(message: string, path: readonly (string | number)[] = []) {
    super(message);
    this.path = [...path];
  }
}

const NOTHING_STORED: Speller = { spell: plainText };

export const ROUND_ALIKE =
  "it holds numbers that differ only in digits that JavaScript cannot keep. Use format: 'text', or patch() on an atomic key";

/**
 * Writes what `JSON.stringify` writes, but throws Unstorable where that would store something else than it was
 * given. `numbers` knows the digits of the values from which this one was made.
 */
export function encodeJson(root: unknown, numbers: Speller = NOTHING_STORED): Uint8Array {
  const path: (string | number)[] = [];
  const ancestors = new Set<object>();
  const refuse = (what: string): Unstorable => new Unstorable(`JSON cannot represent ${what}`, path);

  const encodeAt = (holder: object, step: string | number, value: unknown): string => {
    path.push(step);
    const json = encode(value, holder);
    path.pop();
    return json;
  };

  const encodeNumber = (number: number, holder: object | undefined): string => {
    const text = numbers.spell(number, path, holder);
    // A stored 1e400 is read as Infinity, and keeps its spelling.
    if (!Number.isFinite(number) && text === `${number}`) throw refuse(text);
    if (text !== undefined) return text;
    throw new Unstorable(ROUND_ALIKE, path);
  };

  const encodeObject = (object: object): string => {
    const type = typeOf(object);
    if (type !== 'Array' && type !== 'Object') throw refuse(`an object of type ${type}`);
    if ((JSON as { isRawJSON?: (value: unknown) => boolean }).isRawJSON?.(object))
      return JSON.stringify(object);
    if (
      Object.getOwnPropertySymbols(object).some((key) =>
        Object.prototype.propertyIsEnumerable.call(object, key),
      )
    )
      throw refuse('a property whose name is a symbol');
    if (!Array.isArray(object)) {
      let json = '';
      // A property that is left out reads as undefined again.
      for (const [name, value] of Object.entries(object))
        if (value !== undefined)
          json += `${json === '' ? '' : ','}${JSON.stringify(name)}:${encodeAt(object, name, value)}`;
      return `{${json}}`;
    }
    const elements = Array.from(object, (element, index) => encodeAt(object, index, element));
    if (Object.keys(object).length > object.length) throw refuse('an array with named properties');
    return `[${elements.join(',')}]`;
  };

  const encode = (given: unknown, holder?: object): string => {
    if (typeOf(given) === 'Date' && Number.isNaN((given as Date).getTime())) throw refuse('an invalid Date');
    const value = choosesItsJson(given) ? given.toJSON(`${path.at(-1) ?? ''}`) : given;
    if (value === null || typeof value === 'string' || typeof value === 'boolean')
      return JSON.stringify(value);
    if (typeof value === 'number') return encodeNumber(value, holder);
    if (typeof value === 'bigint') throw refuse('a BigInt');
    if (value === undefined)
      throw refuse(typeof path.at(-1) === 'number' ? 'undefined or a hole in an array' : 'undefined');
    if (typeof value !== 'object') throw refuse(`a ${typeof value}`);
    if (ancestors.has(value)) throw refuse('a circular structure');
    ancestors.add(value);
    const json = encodeObject(value);
    ancestors.delete(value);
    return json;
  };

  if (root === undefined) throw new Unstorable('it is undefined (use delete() to remove a key)');
  try {
    return toUtf8(encode(root));
  } catch (error) {
    if (error instanceof Unstorable) throw error;
    // A getter or a toJSON has thrown, or the stack is full. Later lines of the message could quote the value.
    throw new Unstorable(`writing it as JSON failed: ${String(error).split('\n', 1)[0]}`, path);
  }
}

/** Works for objects of another realm too, as under Jest. */
function typeOf(value: unknown): string {
  return typeof value === 'object' ? Object.prototype.toString.call(value).slice('[object '.length, -1) : '';
}

/** Dates and an application's own classes do. A Buffer or a URL has a `toJSON` too, but its owner did not ask for it. */
function choosesItsJson(value: unknown): value is { toJSON(name: string): unknown } {
  if (typeof value !== 'object' && typeof value !== 'bigint') return false;
  if (typeof (value as { toJSON?: unknown } | null)?.toJSON !== 'function') return false;
  return !ArrayBuffer.isView(value) && typeOf(value) !== 'URL';
}

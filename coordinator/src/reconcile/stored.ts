import { canonicalJson } from './canonical-json.ts';
import type { Merge, Place, Sibling } from './contract.ts';

/** A value as the cluster stores it. */
export interface StoredValue {
  readonly value: Uint8Array;
  readonly contentType: string;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Calls a module's merge on stored values. Throws what the module throws, or a TypeError if its result cannot
 * be stored.
 */
export function mergeStored(
  merge: Merge,
  [first, ...others]: readonly StoredValue[],
  place: Place,
): StoredValue {
  if (first === undefined) throw new TypeError('there is nothing to merge');
  const merged = merge([siblingOf(first), ...others.map(siblingOf)], place);
  return { value: bytesOf(merged), contentType: mergedType([first, ...others]) };
}

/**
 * Returns the lexicographically smallest content type, which is the same in any order and grouping of merges.
 */
export function mergedType(siblings: readonly [StoredValue, ...StoredValue[]]): string {
  return siblings.map(({ contentType }) => contentType).reduce((a, b) => (a < b ? a : b));
}

/** Encodes a sample as a client would store it. Throws a TypeError if that is impossible. */
export function storedSample(sample: unknown): StoredValue {
  try {
    return { value: bytesOf(sample), contentType: typeOf(sample) };
  } catch (error) {
    throw new TypeError(`a sample is not a value that a client could store: ${String(error)}`, {
      cause: error,
    });
  }
}

function siblingOf({ value, contentType }: StoredValue): Sibling {
  const text = (): string => decoder.decode(value);
  return { value: new Uint8Array(value), contentType, text, json: () => JSON.parse(text()) as unknown };
}

function bytesOf(given: unknown): Uint8Array {
  if (given instanceof Uint8Array) return new Uint8Array(given);
  return encoder.encode(typeof given === 'string' ? given : canonicalJson(given));
}

function typeOf(sample: unknown): string {
  if (sample instanceof Uint8Array) return 'application/octet-stream';
  return typeof sample === 'string' ? 'text/plain; charset=utf-8' : 'application/json';
}

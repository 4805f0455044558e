import { isUtf8 } from 'node:buffer';
import { canonicalJson } from './canonical-json.ts';
import type { Merge, Place, Sibling } from './contract.ts';
import { parseJson } from './long-numbers.ts';
import { losesDigits } from './lost-digits.ts';

/** A value as the cluster stores it. */
export interface StoredValue {
  readonly value: Uint8Array;
  readonly contentType: string;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Calls a module's merge on stored values. Throws what the module throws, a TypeError if its result cannot
 * be stored, or a RangeError if the result has lost digits or bytes.
 */
export function mergeStored(
  merge: Merge,
  [first, ...others]: readonly StoredValue[],
  place: Place,
): StoredValue {
  if (first === undefined) throw new TypeError('there is nothing to merge');
  const siblings = [first, ...others] as const;
  const run = (values: readonly StoredValue[]): Uint8Array =>
    bytesOf(merge(values.map(siblingOf) as [Sibling, ...Sibling[]], place));
  const value = run(siblings);
  const texts = siblings.map((sibling) => decoder.decode(sibling.value));
  const runOn = (changed: readonly string[]): string =>
    decoder.decode(run(siblings.map((sibling, i) => ({ ...sibling, value: encoder.encode(changed[i]) }))));
  if (losesDigits(texts, () => decoder.decode(value), runOn))
    throw new RangeError(
      'the result has rounded or dropped a long number ("Long numbers" in docs/concepts/reconciliation.md)',
    );
  // `text()` and `json()` read bytes that are not UTF-8 as U+FFFD.
  if (
    !siblings.every((sibling) => isUtf8(sibling.value)) &&
    isUtf8(value) &&
    Buffer.from(value).includes('\uFFFD')
  )
    throw new RangeError('the result has replaced bytes that are not UTF-8');
  return { value, contentType: mergedType(siblings) };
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
  return { value: new Uint8Array(value), contentType, text, json: () => parseJson(text()) };
}

function bytesOf(given: unknown): Uint8Array {
  if (given instanceof Uint8Array) return new Uint8Array(given);
  return encoder.encode(typeof given === 'string' ? given : canonicalJson(given));
}

function typeOf(sample: unknown): string {
  if (sample instanceof Uint8Array) return 'application/octet-stream';
  return typeof sample === 'string' ? 'text/plain; charset=utf-8' : 'application/json';
}

/**
 * The types of a reconciler: a module `NAME.ts`, `.mts`, `.js` or `.mjs` that exports `merge` and `samples`.
 * It imports only types from here, so it also runs where this package is not installed.
 */

/** One of the concurrent values of a key. It resembles the Response of `fetch`, but is synchronous. */
export interface Sibling {
  /** A copy of the stored bytes, which is safe to modify. */
  readonly value: Uint8Array;
  readonly contentType: string;
  /** Decodes the value as UTF-8. */
  text(): string;
  /**
   * Parses the value into a new object on each call. An integer beyond 2^53 is a `bigint`. Throws a SyntaxError if the
   * value is not JSON.
   */
  json(): unknown;
}

/** The key whose siblings are being merged. */
export interface Place {
  readonly bucket: string;
  readonly key: string;
}

/**
 * Merges all siblings into one value: bytes, a string, or anything that JSON can hold, with a `bigint` as a
 * number. The result must depend only on the values: not on their order, on duplicates, or on which of them were
 * merged earlier. If it throws, or rounds a number, the siblings stay as they are.
 */
export type Merge = (siblings: readonly [Sibling, ...Sibling[]], place: Place) => unknown;

/**
 * 2 to 64 values as clients store them: strings and bytes unchanged, anything else as JSON. The check merges
 * them, and JSON values generated from their parts, so they should show what can vary, such as optional keys
 * and lists of different lengths.
 */
export type Samples = readonly unknown[];

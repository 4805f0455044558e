import { invalidParameter } from './errors.ts';
import { checkedOptions, TTL } from './options.ts';
import type { Parts } from './parts.ts';
import { abortable } from './transport/abort.ts';
import type { EntryToSet, RequestOptions, TtlOptions } from './types.ts';

/** Checks the arguments of the calls for many keys. */

export function distinct(keys: Iterable<string>): string[] {
  // A string is iterable too, and would name one key for each of its characters.
  if (typeof keys === 'string' || typeof keys?.[Symbol.iterator] !== 'function')
    throw invalidParameter('The keys must be an array or another iterable of strings.');
  return [...new Set(keys)];
}

/** Returns the bytes and the TTL of each key. */
export function encodedEntries<T>(
  entries: Iterable<EntryToSet<T>>,
  ofCall: TtlOptions,
  encode: (key: string, value: T) => Uint8Array,
): Map<string, TtlOptions & { readonly value: Uint8Array }> {
  const all = typeof entries?.[Symbol.iterator] === 'function' ? [...entries] : undefined;
  if (all?.every((entry) => Array.isArray(entry)) !== true)
    throw invalidParameter('setMany takes a Map or [key, value] pairs. For an object, use Object.entries().');
  return new Map(
    all.map(([key, value, given]) => {
      const { ttlSeconds, keepTtl } = checkedOptions('an entry of setMany()', given, TTL);
      // An entry that names a TTL gets it, even if the call keeps the others' expiry.
      const keeps = keepTtl ?? (ttlSeconds === undefined ? ofCall.keepTtl : undefined);
      return [
        key,
        { value: encode(key, value), ttlSeconds: ttlSeconds ?? ofCall.ttlSeconds, keepTtl: keeps },
      ];
    }),
  );
}

/** Throws if the handle's schema refuses any of the values. */
export async function verifyAll(
  parts: Parts<RequestOptions>,
  contents: ReadonlyMap<string, { readonly value: Uint8Array }>,
  verify: (key: string, value: Uint8Array) => Promise<void>,
): Promise<void> {
  await parts.each([...contents], async (part, { signal }) => {
    for (const [key, { value }] of part) await abortable(verify(key, value), signal);
    return undefined;
  });
}

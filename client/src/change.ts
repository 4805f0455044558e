import { invalidParameter, type KeyRef, ValueError } from './errors.ts';
import type { TtlOptions } from './types.ts';

/** Not a `unique symbol`, which TypeScript would widen to `symbol` in `() => UNCHANGED`. */
type Unchanged = symbol & { readonly circlet: 'unchanged' };

/** The function given to `update` returns this to leave the key as it is. */
export const UNCHANGED = Symbol.for('circlet.unchanged') as Unchanged;

export const isUnchanged = (result: unknown): result is Unchanged => result === UNCHANGED;

export type Change<T, Result> = (current: T | undefined) => Result | Promise<Result>;

export function checkChange(change: unknown): void {
  if (typeof change !== 'function')
    throw invalidParameter(
      'update() takes a function from the current value to the new one. To store a value, use set().',
    );
}

/** Undefined is refused, because it is likely a forgotten `return`. */
export function checkChanged(result: unknown, at: KeyRef): void {
  if (result === undefined)
    throw new ValueError(
      'The function given to update() returned undefined. Return the new value, or UNCHANGED to leave the key as it is. To remove the key, use delete().',
      at,
    );
}

/** A write that changes a value that the caller has read keeps its expiry, unless the call or the handle names a TTL. */
export function keepsTtlAfterRead({ ttlSeconds, keepTtl }: TtlOptions): boolean {
  return keepTtl ?? ttlSeconds === undefined;
}

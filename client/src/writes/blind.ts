import { CircletError, withOutcome } from '../errors.ts';
import type { RawDeleteOptions, ReadResult } from '../types.ts';

/**
 * A repeat of such a write would also replace what was written in between, so the server refuses to number it.
 * An atomic key answers a repeat from its receipt instead.
 */
export function replacesAnything(op: string, { atomic, context, ifMatch }: RawDeleteOptions): boolean {
  return !atomic && context === undefined && (ifMatch === undefined ? op === 'delete' : ifMatch === '*');
}

/**
 * Over a transport that may resend it, such a write needs the context of a read, which limits it to the values
 * that existed then. With an idempotency key it is the coordinator's to refuse.
 */
export function needsContext(op: string, options: RawDeleteOptions): boolean {
  return (
    replacesAnything(op, options) && options.idempotencyKey === undefined && options.sequence === undefined
  );
}

/** Undefined if the token may only write. The write then goes without a context, as it must. */
export function readOrUndefined(read: ReadResult | CircletError): ReadResult | undefined {
  if (!(read instanceof CircletError)) return read;
  if (read.code === 'forbidden') return undefined;
  throw withOutcome(read, 'none');
}

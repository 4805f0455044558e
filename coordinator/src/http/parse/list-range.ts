import { compareBytes } from '@circlet/shared/codec/bytes.ts';
import { KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { ListRange } from '@circlet/shared/protocol/coordinator-node/list-order.ts';
import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { fullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { isUtf8 } from '../../node/builtins.ts';
import { invalidParameter } from '../../service/problems.ts';
import type { ListParams } from './quorum-params.ts';

/** Marks the cursor of a reverse listing. A forward cursor is plain base64url, which has no dot. */
const REVERSE_MARK = 'r.';

/** A missing cursor, as a template prints it. These are valid base64url, but of no key, and would skip keys. */
const PRINTED_NULLS = new Set(['None', 'null']);

/** Returns the full keys that a page may list: those with the prefix, within the bounds, and beyond the cursor. */
export function listRange(bucket: Uint8Array, params: ListParams): ListRange {
  const { start, end, reverse, cursor } = params;
  const bound = (name: string, text: string) => fullKey(bucket, keyBytes(name, text));
  const prefix = bound('prefix', params.prefix);
  const lower = [prefix, bound('start', start)];
  const upper = end === undefined ? [prefixEnd(prefix)] : [prefixEnd(prefix), bound('end', end)];
  if (end !== undefined && start > end)
    throw invalidParameter('start', 'start must not come after end. It is the lower bound, also in reverse.');
  if (cursor !== undefined) (reverse ? upper : lower).push(fullKey(bucket, cursorBytes(cursor, reverse)));
  return {
    from: lower.reduce((a, b) => (compareBytes(a, b) > 0 ? a : b)),
    end: upper.reduce((a, b) => (compareBytes(a, b) < 0 ? a : b)),
    reverse,
    delimiter: keyBytes('delimiter', params.delimiter),
    prefixBytes: prefix.length,
  };
}

export function cursorOf(position: Uint8Array, reverse: boolean): string {
  return (reverse ? REVERSE_MARK : '') + Buffer.from(splitKey(position).key).toString('base64url');
}

function cursorBytes(cursor: string, reverse: boolean): Uint8Array {
  const isReverse = cursor.startsWith(REVERSE_MARK);
  const text = isReverse ? cursor.slice(REVERSE_MARK.length) : cursor;
  const bytes = Buffer.from(text, 'base64url');
  if (
    PRINTED_NULLS.has(text) ||
    bytes.length === 0 ||
    bytes.length > KEY_BYTES_MAX + 1 ||
    bytes.toString('base64url') !== text
  )
    throw invalidParameter('cursor', 'cursor must come from an earlier page of this bucket.');
  if (isReverse === reverse) return bytes;
  throw invalidParameter(
    'cursor',
    `cursor comes from a listing ${isReverse ? 'with' : 'without'} reverse=1, and cannot change direction.`,
  );
}

/** Validates a query parameter that is a key or part of one. `text` has one character per byte. */
export function keyBytes(name: string, text: string): Uint8Array {
  const bytes = Buffer.from(text, 'latin1');
  if (bytes.length > KEY_BYTES_MAX)
    throw invalidParameter(name, `${name} is longer than ${KEY_BYTES_MAX} bytes, the limit of a key.`);
  if (isUtf8(bytes) && !bytes.includes(0)) return bytes;
  throw invalidParameter(name, `${name} must be part of a key, in percent-encoded UTF-8 without NUL.`);
}

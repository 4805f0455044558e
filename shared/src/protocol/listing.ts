import { bool, bytes, id, type Infer, list as listOf, struct, varint, word } from '../codec/schema.ts';
import { VNODES_MAX } from '../ring/position.ts';
import { FULL_KEY_BYTES_MAX } from './limits.ts';

/**
 * A coordinator asks an owner for the keys that it has, in the order of their bytes:
 *
 *     list    the next keys from here on, of these vnodes     -> listed | refused
 *
 * An answer goes as far as a millisecond or two of work does, and says how far that is.
 */
const key = bytes(FULL_KEY_BYTES_MAX + 1);

export const list = struct({
  id: varint,
  deadlineMs: varint,
  /** Keys from this one on, and below `end`. Neither need be a key. */
  from: key,
  end: key,
  /** Bit v % 8 of byte v / 8: keys of vnode v are wanted. */
  vnodes: bytes(VNODES_MAX / 8),
  /** Deleted keys too, for whoever compares the answers of several owners. */
  withDead: bool,
});

export const listReply = struct({
  id: varint,
  names: listOf(
    struct({
      key: bytes(FULL_KEY_BYTES_MAX),
      digest: id(16),
      /** `unsure`: several siblings, or a row that does not vouch. It takes a read of the key. */
      lives: word('no', 'yes', 'unsure'),
      /** When it expires, milliseconds since 1970; 0 for a value that stays. */
      untilMs: varint,
    }),
    // What an answer has at most.
    256,
  ),
  /** All keys below it are told; `end` when there are no more. */
  reached: key,
});

export type List = Infer<typeof list>;
export type Listed = Infer<typeof listReply>;
export type ListedName = Listed['names'][number];

/** The least byte string that is greater than the key. */
export function behind(name: Uint8Array): Uint8Array {
  const next = new Uint8Array(name.length + 1);
  next.set(name);
  return next;
}

/** The least byte string that is greater than all that begin with the prefix, whose last byte is not 255: UTF-8 has none. */
export function behindAll(prefix: Uint8Array): Uint8Array {
  const next = prefix.slice();
  const last = next.length - 1;
  next[last] = (next[last] ?? 0) + 1;
  return next;
}

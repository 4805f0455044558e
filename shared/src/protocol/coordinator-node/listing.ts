import { bool, bytes, id, type Infer, list as listOf, struct, varint, word } from '../../codec/schema.ts';
import { VNODES_MAX } from '../../ring/position.ts';
import { FULL_KEY_BYTES_MAX, KEY_BYTES_MAX } from '../limits.ts';

/**
 * A coordinator requests an owner's keys, in byte order:
 *
 *     list    the next keys from this one on, in these vnodes     -> listReply | refused
 *     browse  the same up to a limit, in reverse, or with folders             -> listReply | refused
 *
 * A reply covers a millisecond or two of work and reports how far it got.
 */
const key = bytes(FULL_KEY_BYTES_MAX + 1);

const listFields = {
  id: varint,
  deadlineMs: varint,
  /** The range is `from` inclusive to `end` exclusive. Neither need be an existing key. */
  from: key,
  end: key,
  /** Bit v % 8 of byte v / 8: keys of vnode v are wanted. */
  vnodes: bytes(VNODES_MAX / 8),
  /** Include deleted keys, for a coordinator that compares the replies of several owners. */
  withDeleted: bool,
};

/** Only a coordinator of 0.7.0 sends this, to a node whose first heartbeat ack it has yet to get. */
export const list = struct(listFields);

export const browse = struct({
  ...listFields,
  /** These three are explained in `ListRange`. The owner skips the rest of a folder after a key that may be live. */
  reverse: bool,
  delimiter: bytes(KEY_BYTES_MAX),
  prefixBytes: varint,
  /** The reply ends after this many keys that may be live. */
  limit: varint,
  /** The time against which the coordinator judges expiry, in milliseconds since 1970. */
  atMs: varint,
});

export const listReply = struct({
  id: varint,
  names: listOf(
    struct({
      key: bytes(FULL_KEY_BYTES_MAX),
      digest: id(16),
      /**
       * `unsure`: the key has several siblings, or its row is not authoritative. The coordinator has to read
       * it.
       */
      isLive: word('no', 'yes', 'unsure'),
      /** The expiry time in milliseconds since 1970, or 0 for a value without a TTL. */
      expiresAtMs: varint,
    }),
    // The most keys in one reply.
    256,
  ),
  /** The position up to which all keys have been reported (`ListOrder`): the far bound when there are no more. */
  reached: key,
});

export type List = Infer<typeof list>;
export type Browse = Infer<typeof browse>;
export type ListReply = Infer<typeof listReply>;
export type ListedName = ListReply['names'][number];

/** Whether a message or request is one of a listing. It only reads, and names no single key. */
export function isListRequest<M extends { readonly kind: string }>(
  message: M,
): message is Extract<M, { readonly kind: 'list' | 'browse' }> {
  return message.kind === 'list' || message.kind === 'browse';
}

/** Whether the owner is sure that the key is deleted or expired. */
export function isGone({ isLive, expiresAtMs }: ListedName, atMs: number): boolean {
  return isLive === 'no' || (isLive === 'yes' && expiresAtMs > 0 && expiresAtMs <= atMs);
}

/** Returns the least byte string that is greater than the key. */
export function keyAfter(name: Uint8Array): Uint8Array {
  const next = new Uint8Array(name.length + 1);
  next.set(name);
  return next;
}

/**
 * Returns the least byte string above all that begin with the prefix. The prefix is UTF-8, so its last byte
 * is not 255.
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  // The `slice` of a Buffer would not copy.
  const next = new Uint8Array(prefix);
  const last = next.length - 1;
  next[last] = (next[last] ?? 0) + 1;
  return next;
}

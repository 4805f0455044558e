import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { type SipKey, siphash } from '@circlet/shared/hash/siphash.ts';
import type { WriteId } from '@circlet/shared/causality/key-state.ts';

/** Returns the ETag of a set of siblings, tombstones included: a hash of their sorted write ids (rule 17). */
export function etagOf(key: SipKey, writeIds: readonly WriteId[]): string {
  const ids = writeIds.length === 1 ? (writeIds[0] as WriteId) : writeIds.toSorted().join('');
  const digest = siphash(key, fromLatin1(ids));
  for (let i = 0; i < digest.length; i++) {
    const byte = digest[i] as number;
    quotedHex[1 + 2 * i] = HEX.charCodeAt(byte >>> 4);
    quotedHex[2 + 2 * i] = HEX.charCodeAt(byte & 15);
  }
  return latin1(quotedHex);
}

const HEX = '0123456789abcdef';
/** The tag is built as bytes, because appending digits makes a rope that costs more than the hash. */
const quotedHex = fromLatin1(`"${'0'.repeat(32)}"`);

import { TAG_BYTES } from '@circlet/shared/atomic/register.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';

/** Returns a value's tag as an ETag: in hex, and quoted. */
export function etagOfTag(tag: string): string {
  for (let i = 0; i < TAG_BYTES; i++) {
    const byte = tag.charCodeAt(i);
    quotedHex[1 + 2 * i] = HEX.charCodeAt(byte >>> 4);
    quotedHex[2 + 2 * i] = HEX.charCodeAt(byte & 15);
  }
  return latin1(quotedHex);
}

/** Returns the tags among a client's ETags. The others match no atomic value. */
export function tagsIn(etags: readonly string[]): readonly string[] {
  return etags.filter((etag) => ETAG.test(etag)).map(tagOf);
}

function tagOf(etag: string): string {
  for (let i = 0; i < TAG_BYTES; i++)
    tagBytes[i] = 16 * digitOf(etag.charCodeAt(1 + 2 * i)) + digitOf(etag.charCodeAt(2 + 2 * i));
  return latin1(tagBytes);
}

const digitOf = (code: number): number => (code <= 0x39 ? code - 0x30 : code - 0x57);

const HEX = '0123456789abcdef';
const ETAG = /^"[0-9a-f]{16}"$/;
const quotedHex = fromLatin1(`"${'0'.repeat(2 * TAG_BYTES)}"`);
const tagBytes = new Uint8Array(TAG_BYTES);

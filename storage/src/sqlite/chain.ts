import { crc32 } from 'node:zlib';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { FULL_KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';

/**
 * One SQLite row holds a chain of the entries whose keys share a 52-bit prefix. A chain nearly always has one
 * entry.
 *
 *     (crc32  key length  value length  key  value)+
 *
 * SQLite does not detect most bit flips in its main file, so every entry carries a checksum that is verified
 * on each read. It covers the prefix as well as the key and value, because a flipped bit can also move a row.
 */
export interface ChainEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

const HEADER = 10;

export function encodeChain(prefix: number, entries: readonly ChainEntry[]): Uint8Array {
  const size = entries.reduce((sum, { key, value }) => sum + HEADER + key.length + value.length, 0);
  // Every byte is written below.
  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const { key, value } of entries) {
    bytes.writeUInt16BE(key.length, at + 4);
    bytes.writeUInt32BE(value.length, at + 6);
    bytes.set(key, at + HEADER);
    bytes.set(value, at + HEADER + key.length);
    const end = at + HEADER + key.length + value.length;
    bytes.writeUInt32BE(checksum(prefix, bytes.subarray(at + 4, end)), at);
    at = end;
  }
  return bytes;
}

/**
 * Returns `corrupt` for the whole chain if any checksum or length is wrong: a corrupt key must not be
 * mistaken for an absent one.
 */
export function decodeChain(prefix: number, bytes: unknown): readonly ChainEntry[] | 'corrupt' {
  if (!(bytes instanceof Uint8Array)) return 'corrupt';
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const entries: ChainEntry[] = [];
  let at = 0;
  do {
    if (bytes.length - at < HEADER) return 'corrupt';
    const keyLength = view.getUint16(at + 4);
    const valueLength = view.getUint32(at + 6);
    const end = at + HEADER + keyLength + valueLength;
    if (keyLength > FULL_KEY_BYTES_MAX || end > bytes.length) return 'corrupt';
    if (view.getUint32(at) !== checksum(prefix, bytes.subarray(at + 4, end))) return 'corrupt';
    const valueAt = at + HEADER + keyLength;
    entries.push({ key: bytes.subarray(at + HEADER, valueAt), value: bytes.subarray(valueAt, end) });
    at = end;
  } while (at < bytes.length);
  return entries;
}

/** The prefix is the seed, so prefixes that differ in one bit give different checksums. */
function checksum(prefix: number, bytes: Uint8Array): number {
  return crc32(bytes, (prefix ^ (prefix / 2 ** 32)) >>> 0);
}

export function withEntry(entries: readonly ChainEntry[], entry: ChainEntry): readonly ChainEntry[] {
  const others = withoutKey(entries, entry.key);
  return others.length === 0 ? [entry] : [...others, entry].toSorted((a, b) => Buffer.compare(a.key, b.key));
}

export function withoutKey(entries: readonly ChainEntry[], key: Uint8Array): readonly ChainEntry[] {
  return entries.filter((entry) => !equalBytes(entry.key, key));
}

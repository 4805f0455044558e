import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { compareBytes, equalBytes } from '@circlet/shared/codec/bytes.ts';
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

/** The entries of one row. A row that does not exist has none. */
export type Chain = readonly ChainEntry[] | 'corrupt';
export const NO_CHAIN: Chain = [];

const HEADER = 10;

/** Holds the result of `encodeChain`, so that a write allocates no buffer unless its row is very large. */
const scratch = new ArrayBuffer(256 * 1024);

/** The result is valid until the next call. SQLite copies a blob when it is bound to a statement. */
export function encodeChain(prefix: number, entries: readonly ChainEntry[]): Uint8Array {
  const size = entries.reduce((sum, { key, value }) => sum + HEADER + key.length + value.length, 0);
  const bytes = size <= scratch.byteLength ? new Uint8Array(scratch, 0, size) : Buffer.allocUnsafeSlow(size);
  let at = 0;
  for (const { key, value } of entries) {
    writeNumber(bytes, at + 4, 2, key.length);
    writeNumber(bytes, at + 6, 4, value.length);
    bytes.set(key, at + HEADER);
    bytes.set(value, at + HEADER + key.length);
    const end = at + HEADER + key.length + value.length;
    writeNumber(bytes, at, 4, checksum(prefix, bytes.subarray(at + 4, end)));
    at = end;
  }
  return bytes;
}

/**
 * Returns `corrupt` for the whole chain if any checksum or length is wrong: a corrupt key must not be
 * mistaken for an absent one.
 */
export function decodeChain(prefix: number, bytes: unknown): Chain {
  if (!(bytes instanceof Uint8Array)) return 'corrupt';
  const entries: ChainEntry[] = [];
  let at = 0;
  do {
    if (bytes.length - at < HEADER) return 'corrupt';
    const keyLength = readNumber(bytes, at + 4, 2);
    const valueLength = readNumber(bytes, at + 6, 4);
    const end = at + HEADER + keyLength + valueLength;
    if (keyLength > FULL_KEY_BYTES_MAX || end > bytes.length) return 'corrupt';
    if (readNumber(bytes, at, 4) !== checksum(prefix, bytes.subarray(at + 4, end))) return 'corrupt';
    const valueAt = at + HEADER + keyLength;
    entries.push({ key: bytes.subarray(at + HEADER, valueAt), value: bytes.subarray(valueAt, end) });
    at = end;
  } while (at < bytes.length);
  return entries;
}

/** Reads an unsigned big-endian number. A `DataView` for each row would cost more than its checksum. */
function readNumber(bytes: Uint8Array, at: number, length: number): number {
  let number = 0;
  for (let i = 0; i < length; i++) number = (number << 8) | (bytes[at + i] ?? 0);
  return number >>> 0;
}

function writeNumber(bytes: Uint8Array, at: number, length: number, number: number): void {
  for (let i = 0; i < length; i++) bytes[at + i] = number >>> (8 * (length - 1 - i));
}

/** The prefix is the seed, so prefixes that differ in one bit give different checksums. */
function checksum(prefix: number, bytes: Uint8Array): number {
  return crc32(bytes, (prefix ^ (prefix / 2 ** 32)) >>> 0);
}

export function withEntry(entries: readonly ChainEntry[], entry: ChainEntry): readonly ChainEntry[] {
  const others = withoutKey(entries, entry.key);
  return others.length === 0 ? [entry] : [...others, entry].toSorted((a, b) => compareBytes(a.key, b.key));
}

export function withoutKey(entries: readonly ChainEntry[], key: Uint8Array): readonly ChainEntry[] {
  return entries.filter((entry) => !equalBytes(entry.key, key));
}

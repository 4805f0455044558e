import { crc32 } from '@circlet/shared/hash/crc32.ts';

/** Prefixes a meta record with a checksum, since SQLite has none of its own. */
export function withChecksum(value: Uint8Array): Uint8Array {
  const record = new Uint8Array(4 + value.length);
  new DataView(record.buffer).setUint32(0, crc32(value));
  record.set(value, 4);
  return record;
}

/** Returns the value of a meta record, or undefined if it fails its checksum. */
export function verifyChecksum(record: unknown): Uint8Array | undefined {
  if (!(record instanceof Uint8Array) || record.length < 4) return undefined;
  const value = record.subarray(4);
  return new DataView(record.buffer, record.byteOffset).getUint32(0) === crc32(value) ? value : undefined;
}

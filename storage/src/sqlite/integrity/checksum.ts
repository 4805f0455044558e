import { crc32 } from 'node:zlib';

/** A record of `meta`: its value behind a checksum, as SQLite has none of its own. */
export function sealed(value: Uint8Array): Uint8Array {
  const record = new Uint8Array(4 + value.length);
  new DataView(record.buffer).setUint32(0, crc32(value));
  record.set(value, 4);
  return record;
}

/** Undefined when the two do not match. */
export function unsealed(record: unknown): Uint8Array | undefined {
  if (!(record instanceof Uint8Array) || record.length < 4) return undefined;
  const value = record.subarray(4);
  return new DataView(record.buffer, record.byteOffset).getUint32(0) === crc32(value) ? value : undefined;
}

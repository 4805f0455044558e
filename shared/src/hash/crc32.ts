/**
 * Returns the CRC-32 that zlib computes. It is implemented here because the lead of an atomic key builds bodies
 * in pure code. It takes eight bytes a step ("slicing by 8").
 */
export function crc32(bytes: Uint8Array): number {
  let crc = -1;
  let i = 0;
  for (const end = bytes.length - 7; i < end; i += 8) {
    crc =
      (TABLES[0x700 + ((crc ^ (bytes[i] as number)) & 0xff)] as number) ^
      (TABLES[0x600 + (((crc >>> 8) ^ (bytes[i + 1] as number)) & 0xff)] as number) ^
      (TABLES[0x500 + (((crc >>> 16) ^ (bytes[i + 2] as number)) & 0xff)] as number) ^
      (TABLES[0x400 + ((crc >>> 24) ^ (bytes[i + 3] as number))] as number) ^
      (TABLES[0x300 + (bytes[i + 4] as number)] as number) ^
      (TABLES[0x200 + (bytes[i + 5] as number)] as number) ^
      (TABLES[0x100 + (bytes[i + 6] as number)] as number) ^
      (TABLES[bytes[i + 7] as number] as number);
  }
  for (; i < bytes.length; i++) crc = (TABLES[(crc ^ (bytes[i] as number)) & 0xff] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** Entry `256 * k + b` is the CRC of byte b followed by k zero bytes. */
const TABLES = new Int32Array(8 * 256);
for (let i = 0; i < TABLES.length; i++) {
  let crc = i < 256 ? i : (TABLES[i - 256] as number);
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  TABLES[i] = crc;
}

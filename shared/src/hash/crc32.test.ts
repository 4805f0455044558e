import { crc32 as zlibCrc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { crc32 } from './crc32.ts';

it("the pure CRC-32 equals zlib's for any length and offset", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300, size: 'max' }), fc.nat(9), (bytes, offset) => {
      expect(crc32(bytes.subarray(offset))).toBe(zlibCrc32(bytes.subarray(offset)));
    }),
  );
});

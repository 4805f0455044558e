// @rule 65

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { bitFlips } from '../../testing/corruption.ts';
import { crc32 } from '../hash/crc32.ts';
import { matchesChecksum } from './value-checksum.ts';

const anyBody = fc.uint8Array({ maxLength: 200, size: 'max' });

it('a body with a flipped bit fails its checksum', async () => {
  await fc.assert(
    fc.property(anyBody, (body) => {
      const check = crc32(body);
      expect(matchesChecksum(body, check)).toBe(true);
      expect(bitFlips(body).some((damaged) => matchesChecksum(damaged, check))).toBe(false);
    }),
  );
});

it('a body is intact if only one bit of its checksum has flipped', async () => {
  await fc.assert(
    fc.property(anyBody, fc.nat(31), fc.nat(31), (body, first, second) => {
      const check = (crc32(body) ^ (1 << first)) >>> 0;
      expect(matchesChecksum(body, check)).toBe(true);
      expect(matchesChecksum(body, (check ^ (1 << second)) >>> 0)).toBe(first === second);
    }),
  );
});

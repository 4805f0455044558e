import { expect, it } from 'vitest';
import { BOOT } from '../causality/dot.ts';
import { sipKey } from '../hash/siphash.ts';
import { identityOf, newBoot } from './identity.ts';

// @rule 4
it('every start draws a new boot id of 64 evenly distributed bits (design principle 3)', () => {
  const boots = Array.from({ length: 10_000 }, newBoot);
  expect(new Set(boots).size).toBe(10_000);
  expect(boots.every((boot) => BOOT.test(boot))).toBe(true);
  const bits = boots.map((boot) => Buffer.from(boot, 'base64url').readBigUInt64LE());
  for (let bit = 0n; bit < 64n; bit++) {
    const set = bits.filter((word) => (word >> bit) & 1n).length;
    expect(set / 10_000).toBeGreaterThan(0.45);
    expect(set / 10_000).toBeLessThan(0.55);
  }
});

it('two identities of one node share the cluster mark but not the boot id', () => {
  const key = sipKey(new Uint8Array(16));
  const identities = Array.from({ length: 2 }, () => identityOf('c', key, 'storage', 'storage-0'));
  expect(identities[0]?.boot).not.toBe(identities[1]?.boot);
  expect(identities[0]?.clusterMark).toBe(identities[1]?.clusterMark);
});

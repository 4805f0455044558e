import { describe, expect, it } from 'vitest';
import {
  decodeRegistry,
  encodeRegistry,
  type BucketEntry,
  entryAfter,
  propertiesOf,
  type Registry,
  mergeRegistries,
} from './registry.ts';

const entry = (version: number, properties: BucketEntry['properties'], changedAtMs = 1): BucketEntry => ({
  bucket: 'b',
  version,
  changedAtMs,
  properties,
});
const registryOf = (...entries: readonly BucketEntry[]): Registry =>
  new Map(entries.map((each) => [each.bucket, each]));

describe('the bucket registry', () => {
  it('the registry encodes to the same bytes in any entry order, and decodes back', () => {
    const a = entry(1, { r: 1 });
    const b = { ...entry(2, { w: 'all' }), bucket: '__proto__' };
    expect(encodeRegistry(registryOf(a, b))).toEqual(encodeRegistry(registryOf(b, a)));
    expect(decodeRegistry(encodeRegistry(registryOf(a, b)))).toEqual(registryOf(b, a));
  });

  // @rule 23
  it.each([
    ['the higher version', entry(2, {}), entry(1, { r: 1 }, 9)],
    ['the later change within one version', entry(2, {}, 2), entry(2, { r: 1 }, 1)],
    ['the same entry on every coordinator in a tie', entry(2, { r: 2 }), entry(2, { r: 1 })],
  ])('merging concurrent registries keeps %s', (_, winner, loser) => {
    const other = { ...entry(1, { w: 1 }), bucket: 'other' };
    expect(mergeRegistries(registryOf(winner), registryOf(loser, other))).toEqual(registryOf(winner, other));
    expect(mergeRegistries(registryOf(loser, other), registryOf(winner))).toEqual(registryOf(other, winner));
  });

  it.each([
    ['an earlier replacement', entry(2, { pw: 1 }, 4), { pw: 1, w: 2 }],
    ['a later replacement', entry(2, { pw: 1 }, 6), { pw: 1 }],
    [
      'its own copy, from which an earlier release has dropped the stamps',
      entry(2, { r: 1, w: 2 }, 5),
      { r: 1, w: 2 },
    ],
  ])('a patch merges with %s as if they had taken turns', (_, other, expected) => {
    const patched = entryAfter(entry(1, { r: 1 }), { kind: 'patch', properties: { w: 2 } }, 5);
    const [a, b] = [registryOf(patched), registryOf(other)];
    for (const merged of [mergeRegistries(a, b), mergeRegistries(b, a)])
      expect(merged.get('b')?.properties).toEqual(expected);
  });

  it('unknown properties from a newer version are preserved but not applied', () => {
    const newer = entry(1, { r: 2, sparkle: true, sloppy: 'perhaps' });
    expect(propertiesOf(newer)).toEqual({ r: 2 });
    expect(decodeRegistry(encodeRegistry(registryOf(newer))).get('b')?.properties).toEqual(newer.properties);
  });

  it.each([
    ['', 'JSON'],
    ['{}', 'format'],
    ['{"format":2,"buckets":[]}', 'format'],
    ['{"format":1,"buckets":[{"bucket":"b"}]}', 'version'],
  ])('decodeRegistry rejects %j', (text, message) => {
    expect(() => decodeRegistry(Buffer.from(text))).toThrow(message);
  });
});

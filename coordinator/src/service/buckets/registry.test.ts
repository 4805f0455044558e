import { describe, expect, it } from 'vitest';
import {
  decodeRegistry,
  encodeRegistry,
  type BucketEntry,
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
const of = (...entries: readonly BucketEntry[]): Registry =>
  new Map(entries.map((each) => [each.bucket, each]));

describe('the properties of all buckets', () => {
  it('are the same bytes whatever order they were said in, and come back', () => {
    const a = entry(1, { r: 1 });
    const b = { ...entry(2, { w: 'all' }), bucket: '__proto__' };
    expect(encodeRegistry(of(a, b))).toEqual(encodeRegistry(of(b, a)));
    expect(decodeRegistry(encodeRegistry(of(a, b)))).toEqual(of(b, a));
  });

  // @rule 23
  it.each([
    ['the later version', entry(2, {}), entry(1, { r: 1 }, 9)],
    ['of one version the later change', entry(2, {}, 2), entry(2, { r: 1 }, 1)],
    ['of one moment the same one on every coordinator', entry(2, { r: 2 }), entry(2, { r: 1 })],
  ])('that were said at once are united to %s', (_, winner, loser) => {
    const other = { ...entry(1, { w: 1 }), bucket: 'other' };
    expect(mergeRegistries(of(winner), of(loser, other))).toEqual(of(winner, other));
    expect(mergeRegistries(of(loser, other), of(winner))).toEqual(of(other, winner));
  });

  it('keep what only a newer version knows, which is not in force here', () => {
    const newer = entry(1, { r: 2, sparkle: true, sloppy: 'perhaps' });
    expect(propertiesOf(newer)).toEqual({ r: 2 });
    expect(decodeRegistry(encodeRegistry(of(newer))).get('b')?.properties).toEqual(newer.properties);
  });

  it.each([
    ['', 'JSON'],
    ['{}', 'format'],
    ['{"format":2,"buckets":[]}', 'format'],
    ['{"format":1,"buckets":[{"bucket":"b"}]}', 'version'],
  ])('are not %j', (text, flaw) => {
    expect(() => decodeRegistry(Buffer.from(text))).toThrow(flaw);
  });
});

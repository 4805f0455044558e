import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { describe, expect, it } from 'vitest';
import { PROPERTIES_BYTES_MAX, withEntry } from './registry-room.ts';
import { type BucketEntry, encodeRegistry, type Registry } from './registry.ts';

const nameOf = (i: number) => `${i}`.padEnd(128, '\u0001');
const set = (i: number): BucketEntry => ({
  bucket: nameOf(i),
  version: 1,
  changedAtMs: i,
  properties: { r: 1 },
});
const reset = (i: number, changedAtMs: number): BucketEntry => ({
  ...set(i),
  version: 2,
  changedAtMs,
  properties: {},
});

/** Returns as many buckets as fit the limit, numbered from 1000, and `extra` more. */
function full(extra = 0): Registry {
  const count = Math.floor((PROPERTIES_BYTES_MAX - 30) / (JSON.stringify(set(1000)).length + 1)) + extra;
  return new Map(Array.from({ length: count }, (_, i) => [nameOf(1000 + i), set(1000 + i)]));
}

describe('the limit on bucket properties', () => {
  it('each reset makes room for another bucket, and only the oldest tombstones make way', () => {
    let registry = full();
    expect(() => withEntry(registry, set(2000))).toThrow('value_too_large');
    for (let i = 0; i < 50; i++)
      registry = withEntry(withEntry(registry, reset(1000 + i, 2000 + i)), set(2000 + i));
    expect(() => withEntry(registry, set(3000))).toThrow('value_too_large');
    expect(encodeRegistry(registry).length).toBeLessThanOrEqual(VALUE_BYTES_MAX);
    const kept = Array.from({ length: 50 }, (_, i) => registry.has(nameOf(1000 + i)));
    expect(kept.slice(0, 5)).not.toContain(true);
    expect(kept.slice(15)).not.toContain(false);
  });

  it('properties that exceed the limit can be changed and reset, but not added to', () => {
    const registry = full(20);
    expect(withEntry(registry, reset(1000, 5000)).get(nameOf(1000))).toEqual(reset(1000, 5000));
    expect(withEntry(registry, { ...set(1000), properties: { r: 2 } }).size).toBe(registry.size);
    expect(() => withEntry(registry, set(2000))).toThrow('value_too_large');
  });
});

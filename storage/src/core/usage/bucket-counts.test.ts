import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { BucketCounts, snapshotSchema } from './bucket-counts.ts';

const START_MS = 1.8e12;
const forever = (bytes: number) => ({ bytes, expiresAtMs: Number.POSITIVE_INFINITY });
const all = (counts: BucketCounts) => counts.page('', 1_000);

function saveAndRestore(counts: BucketCounts): BucketCounts {
  const writer = new Writer();
  snapshotSchema.write(writer, counts.snapshot());
  return BucketCounts.restore(snapshotSchema.read(new Reader(writer.finish())));
}

it('pages list the buckets in byte order, and a bucket without keys disappears', () => {
  const counts = new BucketCounts(START_MS);
  for (const name of ['c', 'a', 'b', 'a', 'd']) counts.add(name, forever(5));
  counts.remove('b', forever(5));
  expect(counts.page('', 2)).toEqual([
    { name: 'a', keys: 2, bytes: 10 },
    { name: 'c', keys: 1, bytes: 5 },
  ]);
  expect(counts.page('c', 2).map(({ name }) => name)).toEqual(['d']);
  expect(counts.keys).toBe(4);
});

it.each([
  [5, 1],
  [600, 19],
  [86_400, 2_700],
])('a key with a TTL of %i s counts until it expires, and at most %i s longer', (ttlSeconds, lateSeconds) => {
  const counts = new BucketCounts(START_MS);
  const expiresAtMs = START_MS + ttlSeconds * 1000 + 1;
  counts.add('a', { bytes: 3, expiresAtMs });
  counts.advance(expiresAtMs - 1);
  expect(all(counts)).toEqual([{ name: 'a', keys: 1, bytes: 3 }]);
  counts.advance(expiresAtMs + lateSeconds * 1000);
  expect(all(counts)).toEqual([]);
  expect(counts.keys).toBe(0);
});

it('no live key is missed, whatever is overwritten, expires or is saved, and in the end the counts are exact', async () => {
  const step = fc.record({
    key: fc.nat({ max: 7 }),
    ttlSeconds: fc.option(fc.oneof(fc.integer({ min: 1, max: 40 }), fc.integer({ min: 1, max: 700 }))),
    bytes: fc.option(fc.nat({ max: 9 })),
    waitMs: fc.oneof(fc.nat({ max: 3_000 }), fc.nat({ max: 200_000 })),
    restarts: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), fc.constantFrom(2, 1_000), (steps, slots) => {
      let nowMs = START_MS;
      let counts = new BucketCounts(nowMs, { buckets: 9, slots });
      const rows = new Map<number, { bytes: number; expiresAtMs: number }>();
      const live = () => [...rows.values()].filter(({ expiresAtMs }) => expiresAtMs > nowMs);
      for (const { key, ttlSeconds, bytes, waitMs, restarts } of steps) {
        const old = rows.get(key);
        if (bytes === null) rows.delete(key);
        else rows.set(key, { bytes, expiresAtMs: nowMs + 1000 * (ttlSeconds ?? Number.POSITIVE_INFINITY) });
        const next = rows.get(key);
        if (next !== undefined) counts.add('a', next);
        if (old !== undefined) counts.remove('a', old);
        counts.advance((nowMs += waitMs));
        if (restarts && slots > 2) counts = saveAndRestore(counts);
        expect(counts.keys).toBeGreaterThanOrEqual(live().length);
      }
      counts.advance((nowMs += 10_000_000));
      const bytes = live().reduce((sum, each) => sum + each.bytes, 0);
      expect(all(counts)).toEqual(live().length === 0 ? [] : [{ name: 'a', keys: live().length, bytes }]);
    }),
  );
});

it('a key for each second of a day takes fewer than 500 slots, and few more than the limit if that is lower', () => {
  for (const [slots, most] of [
    [1_000, 500],
    [50, 70],
  ] as const) {
    const counts = new BucketCounts(START_MS, { buckets: 9, slots });
    for (let i = 1; i <= 86_400; i++) counts.add('a', { bytes: 1, expiresAtMs: START_MS + i * 1000 });
    expect(counts.snapshot().slots.length).toBeLessThan(most);
  }
});

it('buckets beyond the limit share one count until their keys are gone', () => {
  const counts = new BucketCounts(START_MS, { buckets: 2, slots: 9 });
  for (const name of ['a', 'b', 'c']) counts.add(name, forever(1));
  counts.remove('a', forever(1));
  counts.add('c', forever(1));
  expect(all(counts).map(({ name }) => name)).toEqual(['b']);
  expect(counts.keys).toBe(3);
  expect(counts.isCapped).toBe(true);
  counts.remove('c', forever(1));
  counts.remove('c', forever(1));
  counts.add('c', forever(1));
  expect(all(counts).map(({ name }) => name)).toEqual(['b', 'c']);
  expect(counts.keys).toBe(2);
  expect(counts.isCapped).toBe(false);
});

import { expect, it } from 'vitest';
import { Capacity } from './capacity.ts';

/** Takes one unit at a time for as long as it fits, and returns how many. */
function fill(capacity: Capacity, caller: string, bucketOf: (n: number) => string) {
  let n = 0;
  for (; capacity.fits({ caller, bucket: bucketOf(n) }, 1); n++)
    capacity.add({ caller, bucket: bucketOf(n) }, 1);
  return n;
}

it('a tenant that is alone gets the whole limit, and another then gets a sixteenth', () => {
  const capacity = new Capacity(160);
  expect(fill(capacity, 'app', () => 'busy')).toBe(160);
  expect(fill(capacity, 'app', () => 'quiet')).toBe(10);
  expect(capacity.heaviest).toEqual({ caller: 'app', bucket: 'busy' });
});

it('a caller that invents bucket names leaves a reserve for other callers', () => {
  const capacity = new Capacity(160);
  expect(fill(capacity, 'busy', String)).toBe(180);
  expect(['a', 'b', 'c'].map((caller) => fill(capacity, caller, () => 'b'))).toEqual([10, 10, 0]);
});

it('100,000 buckets leave nothing in a capacity', () => {
  const capacity = new Capacity(160);
  for (let n = 0; n < 100_000; n++) {
    const tenant = { caller: 'app', bucket: `${n}` };
    capacity.add(tenant, 1);
    capacity.add(tenant, -1);
  }
  expect(capacity).toEqual(new Capacity(160));
});

it('a tenant cannot give back what another holds', () => {
  const capacity = new Capacity(160);
  fill(capacity, 'app', () => 'a');
  expect(() => capacity.add({ caller: 'app', bucket: 'b' }, -1)).toThrow('only what it holds');
});

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ddmin } from './ddmin.ts';

it('ddmin keeps exactly the items that the failure needs', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 80 }), fc.array(fc.nat(79), { maxLength: 6 }), (length, wanted) => {
      const items = Array.from({ length }, (_, i) => i);
      const needed = items.filter((i) => wanted.includes(i));
      const kept = ddmin(items, (some) => needed.every((i) => some.includes(i)));
      expect(kept).toEqual(needed);
    }),
  );
});

it('no single item can be removed from the result of ddmin', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(50), { minLength: 1, maxLength: 40 }), (items) => {
      const sum = items.reduce((a, b) => a + b, 0);
      const fails = (some: readonly number[]) => some.reduce((a, b) => a + b, 0) * 2 >= sum;
      const kept = ddmin(items, fails);
      expect(fails(kept)).toBe(true);
      if (kept.length > 0) for (const [i] of kept.entries()) expect(fails(kept.toSpliced(i, 1))).toBe(false);
    }),
  );
});

it('ddmin needs few runs when the failure needs few of many items', () => {
  let runs = 0;
  const items = Array.from({ length: 1024 }, (_, i) => i);
  ddmin(items, (some) => {
    runs++;
    return some.includes(17) && some.includes(900);
  });
  expect(runs).toBeLessThan(60);
});

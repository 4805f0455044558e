import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { httpDate, isoDate } from './http-date.ts';

it("httpDate and isoDate agree with Date's own formats for any time", async () => {
  const times = fc.oneof(fc.integer({ min: 0, max: 4e12 }), fc.integer({ min: -8.64e15, max: 8.64e15 }));
  await fc.assert(
    fc.property(times, (ms) => {
      expect(httpDate(ms)).toBe(new Date(ms).toUTCString());
      expect(isoDate(ms)).toBe(new Date(ms).toISOString());
    }),
    { numRuns: 1_000 },
  );
});

it('a timestamp beyond the range of Date is shown as the Unix epoch', () => {
  expect(isoDate(Number.MAX_SAFE_INTEGER)).toBe('1970-01-01T00:00:00.000Z');
});

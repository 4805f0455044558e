import { expect, it } from 'vitest';
import { hrTime } from './hr-time.ts';

it('span times are whole microseconds, and never round up to a full second', () => {
  expect(hrTime(1_700_000_000_123.4568)).toEqual([1_700_000_000, 123_456_000]);
  expect(hrTime(1_700_000_000_999.9998)).toEqual([1_700_000_000, 999_999_000]);
});

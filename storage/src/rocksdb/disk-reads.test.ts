import { expect, it } from 'vitest';
import { DiskReads } from './disk-reads.ts';

it('the pages of a scan count as fewer operations than those of lookups', () => {
  const reads = new DiskReads();
  expect(reads.count(100, 100)).toBe(100);
  expect(reads.count(200, 100)).toBe(120);
  // Lookups from memory explain no later pages.
  expect(reads.count(200, 1_000)).toBe(120);
  expect(reads.count(300, 1_000)).toBe(140);
});

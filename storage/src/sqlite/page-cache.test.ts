import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { PageCache } from './page-cache.ts';

it.each([
  [2 ** 20, [16_384, 2 ** 20, 16_384]],
  [1_024, [1_024, 1_024, 1_024]],
])('a cache of at most %i KiB is small while the file is under 1 GiB', (mostKiB, expected) => {
  const database = new DatabaseSync(':memory:');
  const cache = new PageCache(database, mostKiB);
  const sizes = [2 ** 30, 2 ** 30 + 4_096, 0].map((fileBytes) => {
    cache.fit(fileBytes);
    return -Number(database.prepare('PRAGMA cache_size').get()?.['cache_size']);
  });
  expect(sizes).toEqual(expected);
});

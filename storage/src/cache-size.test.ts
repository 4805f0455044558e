import { expect, it } from 'vitest';
import { cacheKiBFor } from './cache-size.ts';

it.each([
  [0, undefined, 64, []],
  [9_000, undefined, 9_000, []],
  [0, 256, 8, ['memory_limit_low', 'cache_derived']],
  [0, 512, 64, ['cache_derived']],
  [0, 4_096, 1_856, ['cache_derived']],
  [2_048, 4_096, 2_048, []],
  [2_048, 512, 116, ['cache_capped']],
])(
  'a setting of %i MiB under a limit of %s MiB gives a cache of %i MiB, and logs %j',
  (setting, limit, cache, events) => {
    const logged: string[] = [];
    const kiB = cacheKiBFor(1024 * setting, limit && 1024 * limit, ({ event }) => logged.push(event));
    expect(Math.floor(kiB / 1024)).toEqual(cache);
    expect(logged).toEqual(events);
  },
);

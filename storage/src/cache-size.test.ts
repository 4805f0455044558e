import { expect, it } from 'vitest';
import { cacheKiBFor, shrinkingCache } from './cache-size.ts';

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

it.each([
  [0, 4_096, 0, 1_824, 0],
  [0, 4_096, 2_000, 624, 0],
  [64, 4_096, 2_000, 64, 0],
  [2_048, 4_096, 2_000, 1_134, 0],
  [0, 512, 100, 8, 2],
  [0, 256, 1, 8, 0],
])(
  'a setting of %i MiB under a limit of %i MiB, beside indexes of %i MiB, gives a cache of %i MiB and %i alarms in two hours',
  (setting, limit, indexes, cache, alarms) => {
    const logged: string[] = [];
    const cacheBeside = shrinkingCache(
      1024 * setting,
      1024 * limit,
      ({ event }) => logged.push(event),
      64 * 1024,
    );
    const sizes = Array.from({ length: 7_200 }, () => Math.floor(cacheBeside(1024 * indexes) / 1024));
    expect(new Set(sizes)).toEqual(new Set([cache]));
    expect(logged).toEqual(Array(alarms).fill('memory_low'));
  },
);

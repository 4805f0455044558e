import { expect, it } from 'vitest';
import { HeavyHitters } from './heavy-hitters.ts';

it('a heavy name is found among 100,000 others, in bounded memory, and no total is too high', () => {
  const hitters = new HeavyHitters();
  let sizeMax = 0;
  for (let i = 0; i < 100_000; i++) {
    hitters.add(`light-${i}`, 1);
    if (i >= 50_000 && i % 10 === 0) hitters.add('heavy', 2);
    sizeMax = Math.max(sizeMax, hitters.totals.size);
  }
  expect(sizeMax).toBeLessThan(128);
  expect(hitters.totals.get('heavy')).toBeLessThanOrEqual(10_000);
  expect(hitters.totals.get('heavy')).toBeGreaterThanOrEqual(10_000 - 110_000 / 64);
  expect([...hitters.totals].filter(([, total]) => total > 1).map(([name]) => name)).toEqual(['heavy']);
});

import { expect, it } from 'vitest';
import { outageOf, timelineOf } from './outage.ts';

const writes = (...times: (readonly [number, number])[]) =>
  times.map(([sentMs, doneMs]) => ({ sentMs, doneMs }));

it('a write that hangs while others succeed is the slowest write, but no gap', () => {
  const hanging = writes([100, 135], [110, 111], [120, 121], [130, 131]);
  expect(outageOf(hanging, 100, 140)).toEqual({ gapMs: 11, slowestMs: 35 });
});

it('a store that acknowledges nothing until the fault ends has a gap as long as the fault', () => {
  expect(outageOf(writes([0, 90], [150, 205], [160, 230]), 100, 200)).toEqual({ gapMs: 100, slowestMs: 70 });
});

it('a timeline has the slowest write of each step, by the time at which it was sent', () => {
  const timeline = timelineOf(writes([1_950, 1_952], [2_000, 2_500], [2_090, 2_100], [2_100, 2_400]), 2_000);
  expect(timeline.slice(8, 13)).toEqual([0, 2, 500, 300, 0]);
});

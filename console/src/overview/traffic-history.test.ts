import type { Traffic } from '@circlet/api/traffic.ts';
import { expect, it } from 'vitest';
import { TrafficHistory } from './traffic-history.ts';

function gets(instance: string, clockMs: number, counts: number[]): Traffic {
  const polls = { operation: 'other', outcome: 'failed' as const, counts: [clockMs, 0, 0] };
  return {
    instance,
    clockMs,
    boundsMs: [10, 20],
    requests: [{ operation: 'get', outcome: 'ok', counts }, polls],
  };
}

function historyOf(...responses: readonly (readonly [number, Traffic])[]): TrafficHistory {
  const history = new TrafficHistory();
  for (const [atMs, traffic] of responses) history.add(traffic, atMs);
  return history;
}

const readRates = ({ points }: TrafficHistory) => points.map(({ measures }) => measures?.reads.perSecond);

it('rates and percentiles cover only the requests between two responses', () => {
  const { points } = historyOf([0, gets('a', 0, [1_000, 0, 0])], [2_000, gets('a', 2_000, [1_020, 78, 2])]);
  const idle = { perSecond: 0, p50Ms: null, p99Ms: null };
  expect(points[1]?.measures).toEqual({
    reads: { perSecond: 50, p50Ms: expect.closeTo(10 + (10 * 30) / 78), p99Ms: 20 },
    writes: idle,
    bulk: idle,
    failed: idle,
  });
});

it('the rates of coordinators that answer in turn are added', () => {
  const history = historyOf(
    [0, gets('a', 0, [500, 0, 0])],
    [1_000, gets('b', 70_000, [3, 0, 0])],
    [2_000, gets('a', 2_000, [520, 0, 0])],
    [3_000, gets('b', 72_000, [13, 0, 0])],
  );
  expect([readRates(history), history.coordinatorCount]).toEqual([[undefined, undefined, 10, 15], 2]);
});

it('a pause leaves a gap in the traffic, and points older than five minutes are dropped', () => {
  const history = historyOf(
    [0, gets('a', 0, [0, 0, 0])],
    [2_000, gets('a', 2_000, [2, 0, 0])],
    [301_000, gets('a', 301_000, [900, 0, 0])],
  );
  expect(readRates(history)).toEqual([1, undefined]);
});

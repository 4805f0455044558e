import type { Traffic } from '@circlet/shared/api/traffic.ts';
import { expect, it } from 'vitest';
import { type Recent, TrafficHistory } from './traffic-history.ts';

const iso = (seconds: number) => new Date(seconds * 1000).toISOString();

/** `counts` has the gets of each interval, by the second at which it starts. */
function gets(
  instance: string,
  [from, until]: [number, number],
  counts: Record<number, number[]>,
  outcome: 'ok' | 'failed' = 'ok',
): Traffic {
  const intervals = Object.entries(counts).map(([start, each]) => ({
    start: iso(Number(start)),
    requests: [{ operation: 'get', outcome, counts: each }],
  }));
  const history = { from: iso(from), until: iso(until), intervalMs: 10_000, intervals };
  return { instance, clockMs: 0, boundsMs: [10, 20], requests: [], history };
}

function recentOf(...responses: readonly Traffic[]): Recent {
  const history = new TrafficHistory({ localTraces: false });
  for (const traffic of responses) history.add(traffic);
  return history.recent;
}

const readRates = ({ points }: Recent) =>
  Object.fromEntries(points.map(({ atMs, measures }) => [atMs / 1000, measures?.reads.perSecond]));

it("one response gives each interval's rates and percentiles, over the part of it that was measured", () => {
  const recent = recentOf(gets('a', [5, 34], { 0: [100, 390, 10], 30: [8, 0, 0] }));
  expect(readRates(recent)).toEqual({ 10: 100, 20: 0, 30: 0, 34: 2 });
  expect(recent.points[0]?.measures?.reads).toMatchObject({
    p50Ms: expect.closeTo(10 + (10 * 30) / 78),
    p99Ms: 20,
  });
  expect(recent.points[1]?.measures?.reads).toEqual({ perSecond: 0, p50Ms: null, p99Ms: null });
});

it('requests that failed a moment ago are counted, although their interval is too short for a rate', () => {
  const recent = recentOf(gets('a', [0, 11], { 10: [3, 0, 0] }, 'failed'));
  expect(recent).toMatchObject({ requests: 3, failed: 3, lastFailedMs: 11_000 });
  expect(readRates(recent)).toEqual({ 10: 0 });
});

it('the rates of coordinators that answer in turn are added, until a coordinator is 15 minutes out of date', () => {
  const [a, b] = [gets('a', [0, 10], { 0: [100, 0, 0] }), gets('b', [0, 10], { 0: [50, 0, 0] })];
  expect(readRates(recentOf(a, b, a))).toEqual({ 10: 15 });
  expect(recentOf(a, b, a).coordinators).toBe(2);
  expect(recentOf(a, b, gets('a', [20, 911], {}))).toMatchObject({ coordinators: 1, requests: 0 });
});

it('a restart leaves a gap, and one coordinator whose rates are not added to its former ones', () => {
  const recent = recentOf(gets('a', [0, 14], { 10: [4, 0, 0] }), gets('b', [17, 20], { 10: [6, 0, 0] }));
  expect(recent.points.map(({ measures }) => measures?.reads.perSecond)).toEqual([0, 1, undefined, 2]);
  expect(recent).toMatchObject({ coordinators: 1, requests: 10 });
});

it('the load leaves out a coordinator that has not answered lately', () => {
  const load = { total: 5, refused: 0, busiest: [] };
  const responses = [60, 80, 100].map((until) => ({ ...gets(`${until}`, [0, until], {}), load }));
  expect(recentOf(...responses).load).toMatchObject({ coordinators: 2, total: 10 });
});

it.each([
  [true, []],
  [false, ['t']],
])('if localTraces is %s, a failure from before a restart has the traces %j', (localTraces, traceIds) => {
  const failure = { code: 'timeout', status: 504, bucket: 'b', count: 1, lastAt: iso(9), traceIds: ['t'] };
  const history = new TrafficHistory({ localTraces });
  history.add({ ...gets('a', [0, 14], {}), failures: [failure] });
  expect(history.recent.failures).toEqual([failure]);
  history.add(gets('b', [17, 20], {}));
  expect(history.recent.failures).toEqual([{ ...failure, traceIds }]);
});

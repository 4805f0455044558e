import { trafficSchema } from '@circlet/shared/api/traffic.ts';
import { expect, it } from 'vitest';
import { EPOCH_MS, testApp } from '../../../testing/app.ts';
import { RequestMetrics } from '../../telemetry/request-metrics.ts';

it('GET /v1/cluster/traffic counts requests by operation, outcome and latency, under one instance', async () => {
  const metrics = new RequestMetrics();
  const { app, clock } = testApp({ metrics });
  const read = async () =>
    trafficSchema.strict().parse(await (await app.request('/v1/cluster/traffic')).json());
  const first = await read();
  expect(first.requests).toEqual([]);

  await app.request('/v1/kv/b/missing');
  metrics.recordDuration('put', 503, 0.02);
  clock.ms += 500;
  const { instance, clockMs, boundsMs, requests } = await read();
  expect(instance).toEqual(first.instance);
  expect(clockMs).toEqual(first.clockMs + 500);
  expect(
    requests.map(({ operation, outcome, counts }) => [operation, outcome, boundsMs[counts.indexOf(1)]]),
  ).toEqual([
    ['get', 'refused', 0.5],
    ['put', 'failed', 25],
    ['other', 'ok', 0.5],
  ]);
});

it('the traffic has the requests for keys of the last 15 minutes, in intervals of ten seconds', async () => {
  const { app, clock } = testApp({ metrics: new RequestMetrics() });
  const secondsOf = (time: string) => (Date.parse(time) - EPOCH_MS) / 1000;
  const historyAt = async (seconds: number) => {
    clock.ms = EPOCH_MS + seconds * 1000;
    const { history } = trafficSchema.parse(await (await app.request('/v1/cluster/traffic')).json());
    const intervals = history.intervals.flatMap(({ start, requests }) =>
      requests.map(({ operation, counts }) => `${secondsOf(start)}: ${counts[0]} ${operation}`),
    );
    return [secondsOf(history.from), secondsOf(history.until), intervals];
  };
  const getAt = async (seconds: number) => {
    clock.ms = EPOCH_MS + seconds * 1000;
    await app.request('/v1/kv/b/missing');
  };
  for (const seconds of [1, 9, 35]) await getAt(seconds);
  expect(await historyAt(36)).toEqual([0, 36, ['0: 2 get', '30: 1 get']]);
  expect(await historyAt(900)).toEqual([10, 900, ['30: 1 get']]);
  await getAt(901);
  expect(await historyAt(902)).toEqual([10, 902, ['30: 1 get', '900: 1 get']]);
  // The clock is set back to before the start.
  expect(await historyAt(-60)).toEqual([-950, -60, []]);
});

import { trafficSchema } from '@circlet/api/traffic.ts';
import { expect, it } from 'vitest';
import { testApp } from '../../../testing/app.ts';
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
  expect([instance, clockMs]).toEqual([first.instance, first.clockMs + 500]);
  expect(
    requests.map(({ operation, outcome, counts }) => [operation, outcome, boundsMs[counts.indexOf(1)]]),
  ).toEqual([
    ['get', 'refused', 0.5],
    ['put', 'failed', 25],
    ['other', 'ok', 0.5],
  ]);
});

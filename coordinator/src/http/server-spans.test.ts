import { trafficSchema } from '@circlet/shared/api/traffic.ts';
import { Sampler } from '@circlet/otel/traces/sampler.ts';
import type { Span } from '@circlet/otel/traces/span.ts';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { testApp } from '../../testing/app.ts';
import { operationRecord } from '../core/rpc/trace-buffer.ts';
import { requestTraceBuffer } from '../telemetry/request-trace-buffer.ts';
import { RequestMetrics } from '../telemetry/request-metrics.ts';
import { Admission } from '../core/admission/admission.ts';
import { Refused } from '../service/problems.ts';
import { WaitingClients } from '../waiting-clients.ts';
import type { AppOptions } from './app-options.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

/** An app that samples nothing, and whose replicas are all down. */
function rig(options: Partial<AppOptions> = {}) {
  const spans: Span[] = [];
  const tracer = {
    sampler: new Sampler({ OTEL_TRACES_SAMPLER: 'parentbased_always_off' }),
    end: (span: Span) => void spans.push(span),
    mayHaveLost: () => false,
  };
  const { app, port, clock } = testApp({ tracer, metrics: new RequestMetrics(), ...options });
  port.up = 0;
  const put = async (bucket = 'b', headers = {}) =>
    await app.request(`/v1/kv/${bucket}/k`, { method: 'PUT', body: 'v', headers });
  const failures = async () =>
    trafficSchema.parse(await (await app.request('/v1/cluster/traffic')).json()).failures;
  return { app, port, clock, spans, tracer, put, failures };
}

const SAMPLED = { traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01` };
const JSON_BODY = { 'content-type': 'application/json' };
const waitsIn = (spans: readonly Span[]) =>
  spans.map(({ name }) => name).filter((name) => name.startsWith('wait'));
const traced = ({ headers }: Response) => headers.get('circlet-traced');

it('a failed request under an unsampled traceparent is the root of a trace, and is listed with it', async () => {
  const { put, spans, failures } = rig();
  const traceId = 'a'.repeat(32);
  const response = await put('z%C3%BCrich', { traceparent: `00-${traceId}-${'b'.repeat(16)}-00` });
  expect(traced(response)).toBe('true');
  expect(await response.json()).toMatchObject({ traceId, traced: true });
  expect(spans).toMatchObject([
    { name: 'wait for properties' },
    { traceId, parentId: undefined, error: 'quorum_unavailable' },
  ]);
  expect(JSON.stringify(spans)).not.toContain('rich');
  expect(await failures()).toMatchObject([
    { code: 'quorum_unavailable', status: 503, bucket: 'zürich', count: 1, traceIds: [traceId] },
  ]);
});

it.each([
  ['without an exporter', { tracer: undefined }],
  ['at a rate of 0', { tracePolicy: { failuresPerSecond: 0 } }],
])('a failed request claims no trace %s', async (_, options) => {
  const { put, failures } = rig(options);
  const response = await put();
  expect(traced(response)).toBe('false');
  expect(await response.json()).not.toHaveProperty('traced');
  expect(await failures()).toMatchObject([{ count: 1, traceIds: [] }]);
});

it('traces that the exporter may have lost are neither claimed nor listed', async () => {
  const { put, tracer, failures } = rig();
  await put();
  tracer.mayHaveLost = () => true;
  expect(traced(await put())).toBe('false');
  expect(await failures()).toMatchObject([{ count: 2, traceIds: [] }]);
});

it('a flood of one failure is traced up to the rate, and leaves room for other routes, codes and buckets', async () => {
  const { app, put, spans } = rig({ tracePolicy: { failuresPerSecond: 1 } });
  // A burst may have 50 times the rate. Beyond it, each bucket still gets one trace.
  const burst = 50;
  for (let i = 0; i < burst + 10; i++) await put();
  expect(spans.filter(({ parentId }) => parentId === undefined)).toHaveLength(burst + 1);
  expect(traced(await put())).toBe('false');
  const rare = [await put('other'), await put('b', { 'circlet-ttl': 'x' }), await app.request('/v1/kv/b/k')];
  expect(rare.map(traced)).toEqual(['true', 'true', 'true']);
  vi.advanceTimersByTime(1_000);
  expect([await put(), await put()].map(traced)).toEqual(['true', 'false']);
});

it('a slow request is traced, and a fast one or a missing key is not', async () => {
  const { app, put, port, clock, spans, failures } = rig({ tracePolicy: { namesBuckets: true } });
  port.up = 3;
  expect([await put(), await app.request('/v1/kv/b/missing')].map(traced)).toEqual([null, null]);
  port.hold = () => Promise.resolve(void (clock.ms += 500));
  expect(traced(await put())).toBe('true');
  expect(spans).toMatchObject([{ attributes: { 'circlet.trouble': 'slow', 'circlet.buckets': ['b'] } }]);
  expect(await failures()).toEqual([]);
});

it('failed operations of a batch and an incomplete listing are failures despite status 200', async () => {
  const { app, port, failures } = rig();
  const body = JSON.stringify({ operations: ['x', 'y'].map((key) => ({ op: 'get', bucket: 'b', key })) });
  await app.request('/v1/batch', { method: 'POST', body, headers: { 'content-type': 'application/json' } });
  port.missing = [1];
  await app.request('/v1/kv/c?r=2');
  expect(await failures()).toMatchObject([
    { code: 'quorum_unavailable', bucket: 'b', count: 2, traceIds: [expect.any(String)] },
    { code: 'incomplete_listing', bucket: 'c', count: 1, traceIds: [expect.any(String)] },
  ]);
});

it('a trace with too many operations keeps the failed ones, and says how many spans it lacks', async () => {
  const { put, port, spans } = rig();
  // The first request also waits for the properties.
  await put();
  spans.length = 0;
  port.hold = () => {
    for (let i = 1; i <= 1_200; i++) {
      const settled = { result: i === 1_200 ? 'timeout' : 'met', atMs: 1 } as const;
      requestTraceBuffer.getStore()?.add({ ...operationRecord('read', 0), settled, endedMs: 1 });
    }
    return Promise.resolve();
  };
  await put();
  expect(spans).toHaveLength(1_001);
  expect(spans[0]?.error).toBe('quorum not met');
  expect(spans.at(-1)?.attributes['circlet.spans.omitted']).toBe(200);
});

it('a healthy sampled request shows how long it waited for its turn', async () => {
  const { put, port, spans } = rig();
  port.up = 3;
  const waits = new WaitingClients(new Admission(), new RequestMetrics(), () => undefined);
  port.hold = () => {
    waits.add(1, undefined, requestTraceBuffer.getStore());
    return Promise.resolve(waits.onWaited(1, { kind: 'waited', cause: 'key', sinceMs: 0, ms: 30 }));
  };
  await put('b', SAMPLED);
  expect(waitsIn(spans)).toEqual(['wait for properties', 'wait for key']);
});

it('every request that waits for the properties has a span for it, and one that finds them cached has none', async () => {
  const { put, port, spans } = rig();
  port.up = 3;
  await Promise.all([put('a', SAMPLED), put('b', SAMPLED), put('c', SAMPLED)]);
  await put('d', SAMPLED);
  expect(waitsIn(spans)).toEqual(Array.from({ length: 3 }, () => 'wait for properties'));
  expect(new Set(spans.flatMap(({ name, parentId }) => (name.startsWith('wait') ? parentId : []))).size).toBe(
    3,
  );
});

it('a request has a span for its wait for credentials, even if they are refused', async () => {
  const authenticate = () => Promise.reject(new Refused({ code: 'unauthorized', detail: 'No.' }));
  const { put, spans } = rig({ authenticator: { authenticate } });
  await put('b', SAMPLED);
  expect(waitsIn(spans)).toEqual(['wait for credentials']);
});

it('a request has spans for a slow body and for a reconciler', async () => {
  const { app, put, port, spans } = rig({
    reconcilers: {
      names: ['first'],
      get:
        () =>
        (_key, [part]) =>
          part,
    },
  });
  port.up = 3;
  await app.request('/v1/buckets/b', { method: 'PUT', headers: JSON_BODY, body: '{"reconcile":"first"}' });
  await put();
  const pull = (controller: ReadableStreamDefaultController): void => {
    vi.advanceTimersByTime(300);
    controller.close();
  };
  const body = new ReadableStream({ pull }, { highWaterMark: 0 });
  await app.request('/v1/kv/b/k', { method: 'PUT', headers: SAMPLED, body, duplex: 'half' });
  await app.request('/v1/kv/b/k', { headers: SAMPLED });
  expect(waitsIn(spans)).toEqual(['wait for body', 'wait for reconciler']);
});

it('the span of a degraded get, batch or listing says so, and names the silent nodes', async () => {
  const { app, put, port, spans } = rig();
  port.up = 3;
  await put();
  const body = JSON.stringify({ operations: [{ op: 'get', bucket: 'b', key: 'k' }] });
  const readAll = async () => {
    spans.length = 0;
    await app.request('/v1/kv/b/k', { headers: SAMPLED });
    await app.request('/v1/batch', { method: 'POST', body, headers: { ...SAMPLED, ...JSON_BODY } });
    await app.request('/v1/kv/b?values=1', { headers: SAMPLED });
    return spans.map(({ attributes }) => [attributes['circlet.degraded'], attributes['circlet.silent']]);
  };
  expect(await readAll()).toEqual(Array.from({ length: 3 }, () => [undefined, undefined]));
  const submit = port.submit.bind(port);
  port.submit = async (request) => {
    const response = await submit(request);
    return response.kind === 'read' ? { ...response, read: { ...response.read, isPartial: true } } : response;
  };
  const [silent = ''] = port.cluster.status.keys();
  port.cluster.status.delete(silent);
  expect(await readAll()).toEqual(Array.from({ length: 3 }, () => [true, [silent]]));
});

it('the list of failures names 20 buckets for a code, and counts only the last 15 minutes', async () => {
  const { put, clock, failures } = rig();
  for (let i = 0; i < 30; i++) await put(`b${i}`);
  expect((await failures())?.map(({ count }) => count).slice(19)).toEqual([1, 10]);
  clock.ms += 600_000;
  await put('b0');
  clock.ms += 600_000;
  expect(await failures()).toMatchObject([{ bucket: 'b0', count: 1 }]);
});

import { describe, expect, it } from 'vitest';
import { EPOCH_MS, problemOfResponse, testApp } from '../../testing/app.ts';
import { NODES, nodeReport } from '../../testing/memory-port.ts';

const PUT = { method: 'PUT', body: '{"ttlSeconds": 60}' };

describe('a coordinator that has not compared its clock with the storage nodes', () => {
  it.each([
    ['GET', '/v1/atomic/b/k', undefined],
    ['PUT', '/v1/atomic/b/k', 'none'],
    ['GET', '/v1/kv/b/k', undefined],
    ['PUT', '/v1/kv/b/k', 'none'],
    ['GET', '/v1/kv/b', undefined],
    ['PUT', '/v1/buckets/b', 'none'],
  ])('sends nothing for %s %s before the time is known', async (method, path, outcome) => {
    const { app, port } = testApp();
    port.cluster.isSettled = false;
    const problem = await problemOfResponse(await app.request(path, method === 'PUT' ? PUT : {}));
    expect(problem).toMatchObject({ status: 503, code: 'not_ready', reason: 'clock_unknown' });
    expect(problem.outcome).toBe(outcome);
    expect(port.submitted).toEqual([]);
    expect(port.atomicSubmitted).toEqual([]);
    expect(port.listed).toEqual([]);
    expect(port.keys).toBe(0);
  });

  it('a coordinator that has never reached the bus names the bus, not its clock', async () => {
    const { app, port } = testApp();
    Object.assign(port.cluster, { isSettled: false, connected: false });
    expect(await problemOfResponse(await app.request('/v1/atomic/b/k', PUT))).toMatchObject({
      code: 'quorum_unavailable',
      reason: 'bus_down',
      outcome: 'none',
    });
  });

  it("the first writes of a fast coordinator have the storage nodes' time and the bucket's TTL", async () => {
    const { app, port } = testApp();
    await app.request('/v1/buckets/b', PUT);
    port.cluster.isSettled = false;
    const fast = testApp({ port, wallClockMs: () => EPOCH_MS + 3_600_000 }).app;
    expect((await fast.request('/v1/kv/b/k', PUT)).status).toBe(503);
    const status = { reachable: true, lastReport: nodeReport({}), wallClock: { offsetMs: 0, errorMs: 1 } };
    for (const name of NODES) port.cluster.status.set(name, status);
    await fast.request('/v1/kv/b/k', PUT);
    expect(port.submitted).toMatchObject([{ write: { writtenAtMs: EPOCH_MS, packedTtl: 60 } }]);
    expect(await (await fast.request('/v1/buckets/b', PUT)).json()).toMatchObject({
      changedAt: new Date(EPOCH_MS).toISOString(),
    });
  });
});

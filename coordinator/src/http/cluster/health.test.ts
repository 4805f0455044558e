import { healthSchema } from '@circlet/shared/api/health.ts';
import { describe, expect, it } from 'vitest';
import { type TestApp, testApp } from '../../../testing/app.ts';
import { NODES, nodeReport } from '../../../testing/memory-port.ts';

async function check({ app }: Pick<TestApp, 'app'>, probe: string) {
  const response = await app.request(`/healthz/${probe}`);
  return { code: response.status, ...healthSchema.strict().parse(JSON.parse(await response.text())) };
}

describe('readiness', () => {
  it('the readiness probe passes when the coordinator can serve', async () => {
    expect(await check(testApp(), 'ready')).toMatchObject({ code: 200, status: 'ok' });
  });

  it.each<[string, (test: TestApp) => void, string]>([
    ['no topology is known', ({ port }) => void (port.cluster.ring = undefined), 'topology'],
    ['the bus is disconnected', ({ port }) => void (port.cluster.connected = false), 'bus'],
    [
      "NATS refuses the coordinator's messages",
      ({ port }) => {
        port.cluster.busFault = 'refused';
        port.cluster.status.clear();
      },
      'bus',
    ],
    [
      'the only NATS server is frozen',
      ({ port }) => {
        port.cluster.busFault = 'stalled';
        port.cluster.status.clear();
      },
      'bus',
    ],
    [
      'the coordinator still waits for some storage nodes',
      ({ port }) => void (port.cluster.isSettled = false),
      'storage',
    ],
    ['no storage node is reachable', ({ port }) => port.cluster.status.clear(), 'storage'],
    [
      'no reachable storage node is ready',
      ({ port }) => {
        for (const name of NODES)
          port.cluster.status.set(name, { reachable: true, lastReport: nodeReport({ ready: false }) });
      },
      'storage',
    ],
    ['the pod is shutting down', ({ pod }) => void (pod.draining = true), 'draining'],
  ])('the readiness probe fails and names the check when %s', async (_, breakIt, checkName) => {
    const test = testApp();
    breakIt(test);
    const { code, status, checks } = await check(test, 'ready');
    expect({ code, status }).toEqual({ code: 503, status: 'failing' });
    expect(checks[checkName]).not.toBe('ok');
  });

  it('one usable storage node is enough for readiness', async () => {
    const test = testApp();
    for (const name of NODES.slice(1))
      test.port.cluster.status.set(name, { reachable: false, lastReport: undefined });
    expect(await check(test, 'ready')).toMatchObject({ code: 200 });
  });
});

describe('liveness', () => {
  it('the liveness probe passes without a topology, a bus or storage nodes', async () => {
    const test = testApp();
    test.port.cluster.ring = undefined;
    test.port.cluster.connected = false;
    test.port.cluster.status.clear();
    expect(await check(test, 'live')).toMatchObject({ code: 200, status: 'ok' });
  });
});

describe('startup', () => {
  it('the startup probe fails until a topology is known, and passes from then on', async () => {
    const test = testApp();
    const { ring } = test.port.cluster;
    test.port.cluster.ring = undefined;
    expect(await check(test, 'startup')).toMatchObject({ code: 503, status: 'failing' });
    test.port.cluster.ring = ring;
    expect(await check(test, 'startup')).toMatchObject({ code: 200 });
    test.port.cluster.ring = undefined;
    expect(await check(test, 'startup')).toMatchObject({ code: 200 });
  });
});

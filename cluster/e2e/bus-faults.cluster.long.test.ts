import { afterAll, beforeAll, expect, it } from 'vitest';
import { freezeUnderLoad, replaceUnderLoad, type RequestResult } from '../testing/bus-faults.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

let cluster: LocalCluster;

beforeAll(async () => {
  cluster = await startLocalCluster({ coordinators: 2, nats: 3 });
});
afterAll(() => cluster.down());

const PER_SECOND = 100;
const failuresOf = (requests: readonly RequestResult[]) => requests.flatMap(({ failure }) => failure ?? []);

// Pods choose their servers at random, so every server is frozen in turn.

it('under 5 % of requests fail while one NATS server of three is frozen', async () => {
  for (const { name } of cluster.layout.nats) {
    const requests = await freezeUnderLoad(cluster, name, 3_000, PER_SECOND);
    const failures = failuresOf(requests);
    expect(failures.length / requests.length, `${name}: ${[...new Set(failures)].join()}`).toBeLessThan(0.05);
  }
});

it('no request fails while the NATS servers are replaced one by one through lame-duck mode', async () => {
  for (const { name } of cluster.layout.nats) {
    const requests = await replaceUnderLoad(cluster, name, PER_SECOND);
    expect(requests.length).toBeGreaterThan(PER_SECOND);
    expect(failuresOf(requests)).toEqual([]);
  }
});

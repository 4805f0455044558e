import { join } from 'node:path';
import type { HintList } from '@circlet/shared/api/hints.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkValues, clientAt, nodes, putValues, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

/** Two NATS servers, each with a coordinator and two storage nodes. The tests share them, and each leaves all running. */
let cluster: LocalCluster;
let left: string;
let right: string;

beforeAll(async () => {
  cluster = await startLocalCluster({
    storage: 4,
    coordinators: 2,
    nats: 2,
    vnodes: 16,
    hasSides: true,
    reconcilers: join(import.meta.dirname, '../../examples/reconcilers'),
  });
  [left = '', right = ''] = cluster.urls;
});
afterAll(() => cluster.down());

/** Enough keys for every pod to own some. */
const KEYS = 32;
const PATIENCE = { timeout: 30_000 };

it('the first requests after a cluster, a storage node or a coordinator is ready reach every owner', async () => {
  const putOnAllOwners = (url: string, bucket: string) =>
    Promise.all(
      Array.from({ length: KEYS }, (_, i) =>
        clientAt(url).put(bucket, `k${i}`, 'v', { w: 'all', sloppy: false }),
      ),
    );
  for (const url of [left, right]) await putOnAllOwners(url, 'first');
  for (const name of ['storage-1', 'coordinator-0']) {
    await cluster.supervisor.kill(name);
    await cluster.supervisor.start(name);
    await expect(putOnAllOwners(left, name)).resolves.toHaveLength(KEYS);
  }
});

it('writes for a killed pod are kept as hints, which are delivered when it is back', async () => {
  const admin = `http://127.0.0.1:${cluster.layout.coordinators[0]?.adminPort}`;
  const targets = async () => {
    const { hints } = (await (await fetch(`${admin}/v1/hints`)).json()) as HintList;
    return [...new Set(hints.map(({ target }) => target))];
  };
  await cluster.supervisor.kill('storage-2');
  await putValues(left, KEYS);
  await expect.poll(targets, PATIENCE).toContain('storage-2');
  await cluster.supervisor.start('storage-2');
  await expect.poll(targets, PATIENCE).toEqual([]);
  await checkValues(left, KEYS);
});

const device = (name: string, added: number, removed: number) => ({ [name]: { added, removed } });
const tea = device('phone', 2, 0);

/** One key in each bucket, which is named after its reconciler. The right side writes last. */
const CONFLICTS = [
  { bucket: 'lww', before: 'v', onTheLeft: 'left', onTheRight: 'right', merged: 'right' },
  { bucket: 'max-number', before: 3, onTheLeft: 12, onTheRight: 7, merged: 12 },
  {
    bucket: 'json-union',
    before: { name: 'Ann' },
    onTheLeft: { name: 'Ann', tags: ['a'] },
    onTheRight: { name: 'Ann', tags: ['b'], age: 7 },
    merged: { age: 7, name: 'Ann', tags: ['a', 'b'] },
  },
  {
    bucket: 'cart',
    before: { tea },
    onTheLeft: { tea: { ...device('laptop', 0, 1), ...tea } },
    onTheRight: { cup: device('phone', 1, 0), tea },
    merged: { cup: device('phone', 1, 0), tea: { ...device('laptop', 0, 1), ...tea } },
  },
];

const put = (url: string, bucket: string, key: string, value: unknown, context?: string) =>
  clientAt(url).put(bucket, key, JSON.stringify(value), { context });

/** For `expect.poll`: a read of all owners through each coordinator. */
const readByBoth = (bucket: string, key: string) => () =>
  Promise.all([left, right].map(async (url) => JSON.parse(await textAt(url, bucket, key, { r: 'all' }))));

async function untilEachSideSees(alive: number): Promise<void> {
  for (const url of [left, right])
    await until(
      `${url} sees ${alive} pods`,
      async () => (await nodes(url)).filter(({ status }) => status === 'alive').length === alive,
    );
}

it("after writes to one key on both sides of a partition, both sides read what the bucket's reconciler makes of them", async () => {
  await untilEachSideSees(4);
  const contexts = new Map<string, string | undefined>();
  for (const { bucket, before } of CONFLICTS) {
    for (const url of [left, right]) await put(url, bucket, 'twice', before);
    await clientAt(left).setBucket(bucket, { reconcile: bucket });
    contexts.set(bucket, (await put(left, bucket, 'k', before)).context);
  }
  // A coordinator that knows the reconciler reads two siblings as one value.
  for (const { bucket, before } of CONFLICTS)
    await expect.poll(readByBoth(bucket, 'twice'), PATIENCE).toEqual([before, before]);

  cluster.supervisor.partition();
  await untilEachSideSees(2);
  for (const { bucket, onTheLeft } of CONFLICTS)
    await put(left, bucket, 'k', onTheLeft, contexts.get(bucket));
  for (const { bucket, onTheRight } of CONFLICTS)
    await put(right, bucket, 'k', onTheRight, contexts.get(bucket));
  cluster.supervisor.heal();
  await untilEachSideSees(4);

  for (const { bucket, merged } of CONFLICTS) {
    await expect.poll(readByBoth(bucket, 'k'), PATIENCE).toEqual([merged, merged]);
    // A write with the context of the merged read resolves the siblings permanently.
    await put(right, bucket, 'k', null, (await clientAt(right).get(bucket, 'k', { r: 'all' })).context);
    await expect.poll(readByBoth(bucket, 'k'), PATIENCE).toEqual([null, null]);
  }
});

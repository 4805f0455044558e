import { join } from 'node:path';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { clientAt, nodes, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

let cluster: LocalCluster;
let left: string;
let right: string;

beforeAll(async () => {
  cluster = await startLocalCluster({
    storage: 4,
    coordinators: 2,
    nats: 2,
    hasSides: true,
    reconcilers: join(import.meta.dirname, '../../examples/reconcilers'),
  });
  [left = '', right = ''] = cluster.urls;
});
afterAll(() => cluster.down());

const aliveCount = async (url: string) =>
  (await nodes(url)).filter(({ status }) => status === 'alive').length;

/** Partitions the cluster into two sides, runs both writes concurrently, and heals it. */
async function onBothSides(writes: readonly [() => Promise<unknown>, () => Promise<unknown>]): Promise<void> {
  await until('both see all', async () => (await aliveCount(left)) === 4 && (await aliveCount(right)) === 4);
  cluster.supervisor.partition();
  await until('neither sees more than its side', async () =>
    (await Promise.all([left, right].map(aliveCount))).every((n) => n === 2),
  );
  await Promise.all(writes.map((write) => write()));
  cluster.supervisor.heal();
  await until(
    'both see all again',
    async () => (await aliveCount(left)) === 4 && (await aliveCount(right)) === 4,
  );
}

/**
 * Sets the bucket's reconciler, and waits until both coordinators use it: they then read two siblings as one
 * value.
 */
async function reconcile(bucket: string, how: string, value: string): Promise<void> {
  for (const url of [left, right]) await put(url, `${bucket}/twice`, value);
  await clientAt(left).setBucket(bucket, { reconcile: how });
  const readOne = (url: string) => textAt(url, bucket, 'twice', { r: 'all' });
  await untilSucceeds('both know', () => Promise.all([left, right].map(readOne)), 6_000);
}

/** `path` is a bucket, a slash and a key. */
const bucketAndKey = (path: string) => path.split('/') as [bucket: string, key: string];

async function put(url: string, path: string, value: string, context?: string): Promise<void> {
  await clientAt(url).put(...bucketAndKey(path), value, { context });
}

/** Waits until a read of all owners returns `value` through either coordinator. */
async function expectBoth(path: string, value: string): Promise<void> {
  for (const url of [left, right])
    await until(
      `${url} reads ${value}`,
      async () => (await textAt(url, ...bucketAndKey(path), { r: 'all' })) === value,
    );
}

describe('writes to one key on both sides of a partition', () => {
  it('after a partition, both sides read the last write in a last-write-wins bucket', async () => {
    await reconcile('last', 'lww', 'v');
    await onBothSides([
      () => put(left, 'last/k', 'left'),
      async () => {
        await put(left, 'last/other', 'meanwhile');
        await put(right, 'last/k', 'right');
      },
    ]);
    await expectBoth('last/k', 'right');
  }, 120_000);

  const device = (name: string, added: number, removed: number) => ({ [name]: { added, removed } });
  const tea = device('phone', 2, 0);

  it.each<[string, object | number, object | number, object | number, string]>([
    [
      'every addition to and removal from a shopping cart',
      { tea },
      { tea: { ...device('laptop', 0, 1), ...tea } },
      { cup: device('phone', 1, 0), tea },
      'cart',
    ],
    [
      'all members of both JSON objects',
      { name: 'Ann' },
      { name: 'Ann', tags: ['a'] },
      { name: 'Ann', tags: ['b'], age: 7 },
      'json-union',
    ],
    ['the greater of two numbers', 3, 12, 7, 'max-number'],
  ])(
    'after a partition, both sides read %s',
    async (_, before, onTheLeft, onTheRight, module) => {
      const path = `${module}/k`;
      await reconcile(module, module, JSON.stringify(before));
      await put(left, path, JSON.stringify(before));
      const { context } = await clientAt(left).get(...bucketAndKey(path));
      await onBothSides([
        () => put(left, path, JSON.stringify(onTheLeft), context),
        () => put(right, path, JSON.stringify(onTheRight), context),
      ]);
      await expectBoth(path, MERGED[module] ?? '');
      // A write with the context of the merged read resolves the siblings permanently.
      const merged = await clientAt(right).get(...bucketAndKey(path));
      await put(right, path, 'null', merged.context);
      await expectBoth(path, 'null');
    },
    120_000,
  );
});

const MERGED: Readonly<Record<string, string>> = {
  cart: '{"cup":{"phone":{"added":1,"removed":0}},"tea":{"laptop":{"added":0,"removed":1},"phone":{"added":2,"removed":0}}}',
  'json-union': '{"age":7,"name":"Ann","tags":["a","b"]}',
  'max-number': '12',
};

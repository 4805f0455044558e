import { edit, type Fault, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { failureOf, newBucket, QUICK_RETRY, union } from '../testing/helpers.ts';
import { asCircletError } from './errors.ts';
import { connect, type QuorumOptions, type ReadResult } from './index.ts';

const [cluster, ofFive] = await Promise.all([clusterForFile(), clusterForFile({ replicaCount: 5 })]);

const problemOf = (fields: object) => ({ code: 'timeout', status: 504, need: 2, ...fields });

/** Every read without `r=1` fails with these fields, also in a batch. */
async function failingReads(fields: object, options?: QuorumOptions) {
  const proxy = await proxyTo(cluster.url);
  const failBatch: Fault = edit(() => ({ results: [{ status: 504, problem: problemOf(fields) }] }));
  proxy.fault = ({ method, query, body }) => {
    if (method === 'GET' && query.get('r') !== '1') return respond(504, problemOf(fields));
    return body.includes('"op":"get"') ? failBatch : undefined;
  };
  const client = connect({ url: proxy.url, retry: QUICK_RETRY, ...options });
  const lists = client.bucket<number[]>(newBucket(), { merge: union });
  const writes = {
    set: () => lists.set('k', [1]),
    setMany: () => lists.setMany([['k', [1]]]),
    update: () => lists.update('k', () => [1]),
  };
  return { proxy, lists, writes };
}

it.each([0, 1])(
  'no write goes on after a read to which %i owners replied while the others were silent',
  async (got) => {
    const { proxy, writes } = await failingReads({ got });
    for (const write of Object.values(writes)) expect((await failureOf(write())).outcome).toBe('none');
    expect(proxy.sent('PUT')).toEqual([]);
  },
);

it.each([{ r: 'quorum' }, { pr: 2 }, { pw: 2 }, { pw: 'quorum' }, { sloppy: false }] as const)(
  'with %j, no write goes on without owners that are down',
  async (options) => {
    const { proxy, writes } = await failingReads({ got: 1, ownersDown: true }, options);
    for (const write of Object.values(writes)) expect((await failureOf(write())).outcome).toBe('none');
    expect(proxy.sent('PUT')).toEqual([]);
  },
);

it.each([{}, { pw: 1 }])('with %j, every write settles for the owner that is not down', async (options) => {
  const { proxy, writes } = await failingReads({ got: 1, ownersDown: true }, options);
  for (const write of Object.values(writes)) await write();
  expect(proxy.sent('PUT')).toHaveLength(3);
  // The batch's read is not repeated first.
  expect(proxy.sent('POST')).toHaveLength(1);
});

it('an update that settles for one owner keeps the expiry without waiting for the others', async () => {
  const { proxy, lists, writes } = await failingReads({ got: 1, ownersDown: true });
  await lists.set('k', [0], { ttlSeconds: 1000 });
  await writes.update();
  const put = proxy.sent('PUT').at(-1);
  expect([put?.query.get('r'), put?.headers['circlet-ttl']]).toEqual(['1', expect.stringContaining('keep')]);
});

it('an update that must reach an owner does not start anew when all are down', async () => {
  const { proxy, writes } = await failingReads({ got: 0, ownersDown: true }, { pw: 1 });
  expect((await failureOf(writes.update())).problem?.ownersDown).toBe(true);
  expect(proxy.sent('PUT')).toEqual([]);
});

it('in an lww bucket, a set settles for the owner that is not down, but an update does not', async () => {
  const { proxy, writes } = await failingReads({ got: 1, reason: 'lww_owners_down' });
  expect((await failureOf(writes.update())).outcome).toBe('none');
  await writes.set();
  expect(proxy.sent('PUT')).toHaveLength(1);
});

it('a listing that the coordinator refuses as incomplete gets the usual six attempts', async () => {
  const proxy = await proxyTo(cluster.url);
  proxy.fault = () => respond(503, { code: 'incomplete_listing' });
  const keys = connect({ url: proxy.url, retry: QUICK_RETRY }).bucket(newBucket()).keys();
  expect(await failureOf(keys.next())).toMatchObject({ code: 'incomplete_listing', retryable: true });
  expect(proxy.seen).toHaveLength(6);
});

it('gets and batches say when fallbacks have made up their quorum', async () => {
  const [{ raw }, bucket] = [connect({ url: ofFive.url }), newBucket()];
  await raw.put(bucket, 'k', 'v', { w: 'all' });
  const batching = connect({ url: ofFive.url, autoBatch: true }).raw;
  const marks = async () => {
    // A call that is alone in its batch goes as a single request.
    const [batched] = await Promise.all([
      batching.get(bucket, 'k'),
      batching.get(bucket, 'other').catch(asCircletError),
    ]);
    const reads = [await raw.get(bucket, 'k'), batched];
    const ofBatch = await raw.batch([{ op: 'get', bucket, key: 'k' }]);
    return [...reads, ...ofBatch].map((read) => (read as ReadResult).degraded);
  };
  expect(await marks()).toEqual([undefined, undefined, undefined]);
  const { preferenceList } = await raw.locate(bucket, 'k');
  for (const { node } of preferenceList.slice(0, 2)) await ofFive.stopReplica(node);
  expect(await marks()).toEqual([true, true, true]);
});

it('a write that reads first, and finds only one owner, names the option that lets it through', async () => {
  const { raw } = connect({ url: cluster.url, retry: QUICK_RETRY });
  await raw.put('b', 'k', 'v', { w: 'all' });
  for (const node of cluster.replicas.slice(1)) await cluster.stopReplica(node);
  const touch = (query: string) =>
    fetch(`${cluster.url}/v1/touch/kv/b/k?${query}`, { method: 'POST', headers: { 'circlet-ttl': '60' } });
  expect(await (await touch('w=1')).json()).toMatchObject({
    outcome: 'none',
    detail: expect.stringContaining('With r=1'),
  });
  expect(await (await touch('')).text()).toContain('also needs w=1');
  expect((await touch('w=1&r=1')).status).toBe(204);
});

import { expect, it } from 'vitest';
import {
  clusterForFile,
  clusterForTest,
  failureOf,
  newBucket,
  proxyTo,
  QUICK_RETRY,
} from '../testing/cluster.ts';
import { connect } from './index.ts';

const { url, adminUrl } = await clusterForFile();
const circlet = connect({ url });
/** What a JavaScript caller can pass. */
const wrong = (value: unknown) => value as never;

it('a call refuses an option that it does not have, names those that it has, and writes nothing', async () => {
  const bucket = circlet.bucket(newBucket());
  expect(await failureOf(bucket.set('k', 1, wrong({ ttl: 1 })))).toMatchObject({
    code: 'invalid_parameter',
    outcome: 'none',
    message: expect.stringMatching(/^set\(\) has no option "ttl"\. It takes ttlSeconds, /),
  });
  for (const call of [
    () => bucket.set('k', 1, wrong('EX')),
    () => bucket.set('k', 1, wrong({ signal: new AbortController() })),
    () => bucket.setMany([['k', 1]], wrong({ ifAbsent: true })),
    () => bucket.setMany(wrong(['k1'])),
    () => bucket.update('k', wrong({ a: 1 })),
    () => circlet.raw.put(bucket.name, 'k', '1', wrong({ contxt: 'c' })),
  ])
    expect(await failureOf(call())).toMatchObject({ code: 'invalid_parameter', outcome: 'none' });
  expect(await bucket.get('k')).toBeUndefined();
});

it('keys, bucket and connect refuse options that they do not have', () => {
  expect(() => circlet.bucket('b').keys(wrong('prefix'))).toThrow('must be an object');
  expect(() => circlet.bucket('b').keys(wrong({ prefx: 'a' }))).toThrow('no option "prefx"');
  expect(() => circlet.bucket('b', wrong({ reconcile: 'lww' }))).toThrow('no option "reconcile"');
  expect(() => connect(wrong({ url, tokn: 't' }))).toThrow('no option "tokn"');
  expect(() => connect(wrong({ url, retry: 3 }))).toThrow('options of retry');
});

it('the error for an update that returns nothing advises returning the value', async () => {
  const updating = circlet.bucket(newBucket()).update('k', () => undefined);
  expect((await failureOf(updating)).message).toContain('Return the new value');
});

it.each([
  ['ends in /v1', `${url}/v1`],
  ['is that of the admin listener', adminUrl],
])('a URL that %s is an error, not a missing key', async (_, wrongUrl) => {
  const name = newBucket();
  await circlet.bucket(name).set('k', 1);
  const bucket = connect({ url: wrongUrl }).bucket(name);
  for (const call of [() => bucket.get('k'), () => bucket.delete('k')])
    expect((await failureOf(call())).message).toContain('Check that the URL');
});

it('an error after a lost response does not advise sending the write again', async () => {
  const own = await clusterForTest();
  const proxy = await proxyTo(own.url);
  let puts = 0;
  proxy.fault = async ({ method }) => {
    if (method !== 'PUT') return undefined;
    if (++puts === 1) return 'lose-response';
    await Promise.all([own.stopReplica('storage-0'), own.stopReplica('storage-1')]);
    return undefined;
  };
  const retry = { ...QUICK_RETRY, attempts: 2 };
  const error = await failureOf(connect({ url: proxy.url, retry }).bucket('b').set('k', 1));
  expect(error).toMatchObject({ code: 'quorum_unavailable', outcome: 'unknown' });
  expect(error.message).toContain('may have been applied');
  expect(error.stack).not.toContain('send it again');
});

it("a coordinator's error is reported even if the last URL that was tried is dead", async () => {
  const dead = await clusterForTest();
  await dead.stop();
  const proxy = await proxyTo(url);
  proxy.fault = () => ({ status: 503, body: '{"code":"quorum_unavailable"}' });
  const client = connect({ url: [proxy.url, dead.url], retry: { ...QUICK_RETRY, attempts: 2 } });
  expect((await failureOf(client.raw.get('b', 'k'))).code).toBe('quorum_unavailable');
});

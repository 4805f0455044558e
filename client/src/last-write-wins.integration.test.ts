import { loseResponse, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it, vi } from 'vitest';
import { failureOf, newBucket, QUICK_RETRY, range, textOf } from '../testing/helpers.ts';
import { connect } from './index.ts';

const { url } = await clusterForFile();
const direct = connect({ url });

/** A client that has learnt from its first put that the bucket is `lww`. */
async function setUp() {
  const name = newBucket();
  await direct.raw.setBucket(name, { reconcile: 'lww' });
  const proxy = await proxyTo(url);
  const numbers = connect({ url: proxy.url, retry: QUICK_RETRY }).bucket<number>(name);
  await numbers.set('k', 0);
  proxy.seen.length = 0;
  const methods = () => proxy.seen.splice(0).map(({ method }) => method);
  const leaveLww = () => direct.raw.setBucket(name, {});
  const stored = async () => (await direct.raw.get(name, 'k')).siblings.map(({ value }) => textOf(value));
  return { name, proxy, numbers, methods, leaveLww, stored };
}

it('set and setMany in an lww bucket take one request each, and has downloads no value', async () => {
  const { proxy, numbers, methods, stored } = await setUp();
  await numbers.set('k', 1, { ttlSeconds: 1000 });
  await numbers.setMany(
    [
      ['k', 2],
      ['new', 2],
    ],
    { keepTtl: true },
  );
  await numbers.set('k', 3, { keepTtl: true });
  expect(methods()).toEqual(['PUT', 'POST', 'PUT']);
  expect(await stored()).toEqual(['3']);
  expect((await numbers.getEntry('k'))?.ttlSeconds).toBeCloseTo(1000, -2);
  let status = 0;
  proxy.fault = () => (forward) => forward().then((reply) => (({ status } = reply), reply));
  expect(await numbers.has('k')).toBe(true);
  expect(status).toBe(304);
});

it('set prints one warning if its values may lack the TTL of their bucket', async () => {
  const { proxy, numbers } = await setUp();
  using warn = vi.spyOn(console, 'warn').mockReturnValue();
  proxy.fault = () => async (forward) => {
    const reply = await forward();
    return { ...reply, headers: { ...reply.headers, 'circlet-warning': 'bucket_ttl: unread' } };
  };
  for (const n of range(2)) await numbers.set('k', n);
  expect(warn.mock.calls).toEqual([[expect.stringContaining('bucket_ttl: unread')]]);
});

it('a key in an lww bucket does not grow, however often it is set', async () => {
  const { name, numbers, leaveLww, stored } = await setUp();
  const contextLength = async () => (await direct.raw.get(name, 'k')).context?.length ?? 0;
  for (const n of range(20)) await numbers.set('k', n);
  const early = await contextLength();
  for (const n of range(100)) await numbers.set('k', n);
  expect(await contextLength()).toBeLessThan(early + 40);
  await leaveLww();
  // A slow replica makes a put spare its predecessor.
  expect((await stored()).filter((value) => value !== '98')).toEqual(['99']);
});

it('the retry of a set in an lww bucket does not win over a write that came in between', async () => {
  const { name, proxy, numbers, stored } = await setUp();
  proxy.fault = () =>
    proxy.seen.length === 1 ? loseResponse : (forward) => direct.bucket(name).set('k', 2).then(forward);
  await numbers.set('k', 1);
  expect(proxy.seen).toHaveLength(2);
  expect(await stored()).toEqual(['2']);
});

it.each(['set', 'setMany'] as const)(
  '%s replaces the value in a bucket that is no longer lww, and then reads first again',
  async (call) => {
    const { numbers, methods, leaveLww, stored } = await setUp();
    const write = (n: number) => (call === 'set' ? numbers.set('k', n) : numbers.setMany([['k', n]]));
    await leaveLww();
    await write(1);
    expect(methods()).toHaveLength(3);
    expect(await stored()).toEqual(['1']);
    await write(2);
    expect(methods()).toHaveLength(2);
    expect(await stored()).toEqual(['2']);
  },
);

it('a set that has added a sibling and cannot replace the others has an unknown outcome', async () => {
  const { proxy, numbers, leaveLww } = await setUp();
  await leaveLww();
  proxy.failNext('GET', respond(403));
  expect(await failureOf(numbers.set('k', 1))).toMatchObject({ status: 403, outcome: 'unknown' });
});

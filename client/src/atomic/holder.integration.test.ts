import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it, onTestFinished } from 'vitest';
import { failureOf, newBucket, QUICK_RETRY } from '../../testing/helpers.ts';
import { connect, type Fetch } from '../index.ts';

const { url } = await clusterForFile();

/** The requests of `near` go through `send`. */
function setUp(send?: Fetch) {
  const name = newBucket();
  const client = connect({ url, fetch: send, retry: QUICK_RETRY });
  onTestFinished(() => client.close());
  return { client, name, near: client.atomic(name), far: connect({ url }).atomic(name) };
}

it.each([
  ['spaces, signs and control characters', '\uFEFF 100% a+b\r\n\0 '],
  ['the greatest length', '🔒'.repeat(750)],
  ['no characters', ''],
])('readers and refused contenders get a value of %s', async (_, value) => {
  const { near, far, client, name } = setUp();
  await using lock = await near.lock('k', { value });
  const holder = { token: lock.token, value };
  expect(await far.holder('k')).toEqual(holder);
  for (const waitMs of [0, 50]) expect((await failureOf(far.lock('k', { waitMs }))).holder).toEqual(holder);
  // An import stores the key as an export has read it.
  const [stored] = (await client.raw.get(name, 'k', { atomic: true })).siblings;
  await client.raw.put(name, 'copy', '', { atomic: true, meta: stored?.meta });
});

it('a value that is refused does not spoil the renewals', async () => {
  const { near } = setUp();
  await using lock = await near.lock('k', { value: 'a' });
  for (const value of ['x'.repeat(3_001), '\uD800', 7])
    expect((await failureOf(lock.setValue(value as string))).code).toBe('invalid_parameter');
  await lock.renew();
  expect((await near.holder('k'))?.value).toBe('a');
});

it('a follower hears of each holder and value, but of no renewal, until its client is closed', async () => {
  let requests = 0;
  const { client, near, far } = setUp((to, init) => {
    requests++;
    return fetch(to, init);
  });
  const holders = near.watchHolder('k');
  expect(await holders.next()).toEqual({ done: false, value: undefined });
  const elected = holders.next();
  const lock = await far.lock('k', { value: 'a' });
  expect((await elected).value).toEqual({ token: lock.token, value: 'a' });
  const changed = holders.next();
  for (let i = 0; i < 10; i++) await lock.renew();
  await lock.setValue('');
  expect((await changed).value).toEqual({ token: lock.token, value: '' });
  expect(requests).toBe(3);
  const released = holders.next();
  await lock.release();
  expect(await released).toEqual({ done: false, value: undefined });
  const end = holders.next();
  client.close();
  expect((await end).done).toBe(true);
});

it("a follower takes no proxy's error for the end of a leader, and hears when the lease expires", async () => {
  const errors: number[] = [];
  const { near, far } = setUp(async (to, init) => {
    const status = errors.shift();
    return status === undefined ? await fetch(to, init) : new Response('', { status });
  });
  const lock = await far.lock('k', { value: 'a', ttlSeconds: 4, renew: false });
  const holders = near.watchHolder('k');
  await holders.next();
  errors.push(404, 502, 405);
  await lock.setValue('b');
  expect((await holders.next()).value).toMatchObject({ value: 'b' });
  expect(await holders.next()).toEqual({ done: false, value: undefined });
});

it('setValue overtakes a renewal in flight, which then leaves the new value alone', async () => {
  const overtaken = Promise.withResolvers<void>();
  const { near } = setUp(async (to, init) => {
    if (new Headers(init.headers).get('circlet-lock-sequence') === '0') await overtaken.promise;
    return await fetch(to, init);
  });
  await using lock = await near.lock('k', { value: 'old' });
  const late = lock.renew();
  await lock.setValue('new');
  overtaken.resolve();
  await late;
  expect((await near.holder('k'))?.value).toBe('new');
});

it('a key with other data is not taken for a free lock', async () => {
  const { near } = setUp();
  await near.set('k', 1);
  expect((await failureOf(near.holder('k'))).problem?.reason).toBe('not_a_lock');
});

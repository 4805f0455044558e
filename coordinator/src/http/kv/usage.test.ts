import type { Usage } from '@circlet/shared/api/buckets.ts';
import { WHOLE_SHARE } from '@circlet/shared/protocol/operator-node/usage.ts';
import { expect, it, vi } from 'vitest';
import { type TestApp, testApp } from '../../../testing/app.ts';
import { NODES } from '../../../testing/memory-port.ts';
import { Principal } from '../../auth/principal.ts';

function report({ port }: TestApp, names: readonly string[], isCapped = false): void {
  const buckets = names.map((name) => ({ name, keys: 3, bytes: 30 }));
  for (const node of NODES)
    port.usagePages.set(node, { isKnown: true, isCapped, ownedShare: WHOLE_SHARE, buckets });
}

const usageOf = async ({ app }: TestApp): Promise<unknown> => await (await app.request('/v1/usage')).json();

it('usage shows only the buckets that the caller may list', async () => {
  const principal = new Principal('p', [
    { buckets: ['user-*'], may: ['list'] },
    { buckets: ['carts'], may: ['read', 'write', 'admin'] },
  ]);
  const test = testApp({ authenticator: { authenticate: async () => principal } });
  report(test, ['carts', 'logs', 'user-1\0']);
  expect(await usageOf(test)).toEqual({
    buckets: [{ bucket: 'user-1', ordinary: { keys: 0, bytes: 0 }, atomic: { keys: 4, bytes: 40 } }],
    complete: true,
  });
});

it('usage is incomplete if the nodes have more buckets than they count', async () => {
  const test = testApp();
  report(test, ['a'], true);
  expect(await usageOf(test)).toMatchObject({ buckets: [{ bucket: 'a' }], complete: false });
});

it('simultaneous requests for usage share a round of requests to the nodes, but not one that began before them', async () => {
  const test = testApp();
  report(test, ['a']);
  const first = Promise.withResolvers<void>();
  const usage = test.port.usage.bind(test.port);
  const spy = vi.spyOn(test.port, 'usage').mockImplementation(async (request) => {
    const page = await usage(request);
    await first.promise;
    return page;
  });
  const early = usageOf(test);
  await expect.poll(() => spy).toHaveBeenCalled();
  report(test, ['b']);
  const late = Promise.all([usageOf(test), usageOf(test), usageOf(test)]);
  await test.app.request('/v1/access');
  first.resolve();
  expect(await early).toMatchObject({ buckets: [{ bucket: 'a' }] });
  expect(await late).toMatchObject(Array.from({ length: 3 }, () => ({ buckets: [{ bucket: 'b' }] })));
  expect(spy).toHaveBeenCalledTimes(2 * NODES.length);
});

it('usage reports only the bucket that the query names, and refuses other parameters', async () => {
  const test = testApp();
  report(test, ['a', 'ab']);
  expect(await (await test.app.request('/v1/usage?bucket=a')).json()).toMatchObject({
    buckets: [{ bucket: 'a' }],
  });
  expect((await test.app.request('/v1/usage?prefix=a')).status).toBe(400);
});

const LONGEST = 'z'.repeat(128);
const NEIGHBOURS = ['a', 'a\0', 'aé', 'b', 'b\0', 'b0\0', 'ba', 'é', `${LONGEST.slice(1)}y`, LONGEST]
  .map((name) => Buffer.from(name).toString('latin1'))
  .toSorted();

it('simultaneous requests for single buckets get what the whole list has of each', async () => {
  const test = testApp();
  report(test, NEIGHBOURS);
  const { buckets } = (await usageOf(test)) as Usage;
  const names = [...buckets.map(({ bucket }) => bucket), 'absent'];
  const singles = names.map(async (name) => {
    const response = await test.app.request(`/v1/usage?bucket=${encodeURIComponent(name)}`);
    return ((await response.json()) as Usage).buckets;
  });
  expect(await Promise.all(singles)).toEqual([...buckets.map((each) => [each]), []]);
});

it('the usage of one bucket asks each node once, for two counts', async () => {
  const test = testApp();
  report(test, NEIGHBOURS);
  const spy = vi.spyOn(test.port, 'usage');
  await test.app.request('/v1/usage?bucket=b');
  expect(spy.mock.calls).toEqual(NODES.map((node) => [{ node, after: 'a\xff', limit: 2 }]));
});

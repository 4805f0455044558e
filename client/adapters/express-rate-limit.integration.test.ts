import { edit, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from '@circlet/client/index.ts';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import { expect, it, vi } from 'vitest';
import { CircletStore } from './express-rate-limit.ts';
import { serve } from './testing/servers.ts';

const { url } = await clusterForFile();

it('of 200 parallel hits on two servers with a limit of 50, exactly 50 pass', async () => {
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  const server = () => {
    const limiter = rateLimit({ store: new CircletStore({ url }), limit: 50, windowMs: 500_000 });
    return serve(express().use(limiter, (_request, response) => void response.end()));
  };
  const servers = [await server(), await server()];
  const responses = await Promise.all(
    servers.flatMap((base) => Array.from({ length: 100 }, () => fetch(base, { method: 'HEAD' }))),
  );
  const refused = responses.filter(({ status }) => status === 429);
  expect(responses.filter(({ ok }) => ok)).toHaveLength(50);
  expect(refused).toHaveLength(150);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('count together'));
  expect(Number(refused[0]?.headers.get('retry-after'))).toBeCloseTo(500, -2);
});

it("a hit can be taken back, but not below zero, and a reset spares another limiter's counters", async () => {
  const [store, other] = [
    new CircletStore({ url, bucket: 'b' }),
    new CircletStore({ url, bucket: 'b', prefix: 'other:' }),
  ];
  await store.decrement('ada');
  expect(await store.get('ada')).toBeUndefined();
  const { resetTime } = await store.increment('ada');
  await Promise.all([store.increment('ada'), store.increment('bob'), other.increment('ada')]);
  await store.decrement('ada');
  expect(await store.get('ada')).toEqual({ totalHits: 1, resetTime });
  await store.resetKey('ada');
  expect(await store.get('ada')).toBeUndefined();
  expect(await store.get('bob')).toMatchObject({ totalHits: 1 });
  await store.resetAll();
  expect(await store.get('bob')).toBeUndefined();
  expect(await other.get('ada')).toMatchObject({ totalHits: 1 });
});

it('limiters count apart, also with equal settings, and each counts with its like on another server', async () => {
  const hitEach = async (
    client: ReturnType<typeof connect>,
    ...settings: [windowMs: number, limit: number][]
  ) => {
    const stores = settings.map(([windowMs, limit]) => {
      const store = new CircletStore({ client, bucket: 'apart' });
      rateLimit({ store, windowMs, limit });
      return store;
    });
    return await Promise.all(stores.map(async (store) => (await store.increment('ada')).totalHits));
  };
  const [one, two] = [connect({ url }), connect({ url })];
  expect(await hitEach(one, [900_000, 3], [900_000, 3], [900_000, 9], [500_000, 3])).toEqual([1, 1, 1, 1]);
  expect(await hitEach(two, [700_000, 3], [500_000, 3], [900_000, 3], [900_000, 3])).toEqual([1, 2, 2, 2]);
  // Some applications create their limiter for each request.
  expect(await hitEach(one, [900_000, 3])).toEqual([3]);
});

it("a script's store reads and resets the counters of all limiters that have no prefix", async () => {
  const client = connect({ url });
  const storeOf = (prefix?: string) => new CircletStore({ client, bucket: 'scripted', prefix });
  const [login, api, prefixed] = [storeOf(), storeOf(), storeOf('hits/own:')];
  for (const [limit, store] of [login, api, prefixed].entries()) store.init({ windowMs: 900_000, limit });
  for (const store of [login, api, api, prefixed])
    for (const key of ['::1', 'bob']) await store.increment(key);
  const hitsOf = (key: string) =>
    Promise.all([login, api, prefixed].map(async (store) => (await store.get(key))?.totalHits));

  const script = storeOf();
  expect(await script.get('::1')).toMatchObject({ totalHits: 2 });
  await script.resetKey('::1');
  expect(await hitsOf('::1')).toEqual([undefined, undefined, 1]);
  await login.resetKey('bob');
  expect(await hitsOf('bob')).toEqual([undefined, 2, 1]);
  script.init({ windowMs: 900_000 });
  await script.resetAll();
  expect(await hitsOf('bob')).toEqual([undefined, undefined, 1]);
});

it("a script's reset warns if it may not list the limiters, and fails if the listing is incomplete", async () => {
  using warn = vi.spyOn(console, 'warn').mockReturnValue();
  const proxy = await proxyTo(url);
  const script = new CircletStore({ url: proxy.url, bucket: 'unlisted' });
  const limiter = new CircletStore({ url, bucket: 'unlisted', prefix: 'hits:' });
  await limiter.increment('ada');
  proxy.next(respond(403, { code: 'forbidden' }));
  await script.resetKey('ada');
  expect(await limiter.get('ada')).toBeUndefined();
  expect(warn.mock.calls).toEqual([[expect.stringContaining('the right "list"')]]);
  proxy.next(edit<object>((page) => ({ ...page, complete: false, missing: [1] })));
  await expect(script.resetKey('ada')).rejects.toThrow('too few replicas');
});

it('a burst that arrives during a request takes one more request, even if the first fails', async () => {
  const proxy = await proxyTo(url);
  const store = new CircletStore({ url: proxy.url, bucket: 'burst' });
  const hit = async () => (await store.increment('t'.repeat(2000))).totalHits;
  const burst: Promise<number>[] = [];
  proxy.next(async (forward) => {
    while (burst.push(hit()) < 250) await new Promise(setImmediate);
    return await respond(403, { code: 'forbidden' })(forward);
  });
  await expect(hit()).rejects.toMatchObject({ code: 'forbidden' });
  expect(await Promise.all(burst)).toEqual(burst.map((_, at) => at + 1));
  expect(proxy.seen).toHaveLength(2);
});

it('a window ends between whole seconds, and two servers then begin one new window', async () => {
  using now = vi.spyOn(performance, 'now').mockReturnValue(0);
  const servers = [0, 1].map(() => new CircletStore({ url, prefix: 'fraction:' }));
  for (const store of servers) store.init({ windowMs: 600_200 });
  const hitsAt = async (ms: number) => {
    now.mockReturnValue(ms);
    return new Set(await Promise.all(servers.map(async (store) => (await store.increment('ada')).totalHits)));
  };
  expect(await hitsAt(0)).toEqual(new Set([1, 2]));
  expect(await hitsAt(500_000)).toEqual(new Set([3, 4]));
  expect(await hitsAt(600_200)).toEqual(new Set([1, 2]));
});

import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import { expect, it } from 'vitest';
import { CircletStore } from './express-rate-limit.ts';
import { serve } from './testing/servers.ts';

const { url } = await clusterForFile();

it('of 200 parallel hits on two servers with a limit of 50, exactly 50 pass, with one request for each hit', async () => {
  const proxy = await proxyTo(url);
  const server = () => {
    const limiter = rateLimit({ store: new CircletStore({ url: proxy.url }), limit: 50, windowMs: 500_000 });
    return serve(express().use(limiter, (_request, response) => void response.end()));
  };
  const servers = [await server(), await server()];
  const responses = await Promise.all(
    servers.flatMap((base) => Array.from({ length: 100 }, () => fetch(base, { method: 'HEAD' }))),
  );
  const refused = responses.filter(({ status }) => status === 429);
  expect([responses.filter(({ ok }) => ok).length, refused.length, proxy.seen.length]).toEqual([
    50, 150, 200,
  ]);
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
  expect([await store.get('ada'), await store.get('bob')]).toMatchObject([undefined, { totalHits: 1 }]);
  await store.resetAll();
  expect([await store.get('bob'), await other.get('ada')]).toMatchObject([undefined, { totalHits: 1 }]);
});

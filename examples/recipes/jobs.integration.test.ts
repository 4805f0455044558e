import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { drop, loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from 'circlet/client';
import { expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { job, work } from './jobs.ts';
import { testJobs } from './testing/job-tests.ts';
import { javascriptWorker, PATIENTLY, queueOf, slowRun } from './testing/queue.ts';

const cluster = await clusterForFile();
const circlet = connect({ url: cluster.url });

const setUp = () => queueOf(javascriptWorker, cluster.url);

testJobs(javascriptWorker, cluster.url);

it('a job that outlasts its first lease runs once, although a renewal loses its response', async () => {
  const { jobs, runs, errors, start, untilEmpty } = setUp();
  const proxy = await proxyTo(cluster.url);
  proxy.relay = (chunks) => chunks;
  const { run, succeed } = slowRun();
  await jobs.create('a', job(1));
  void start({ url: proxy.url, leaseMs: 6_000, run });
  await expect.poll(() => runs, PATIENTLY).toHaveLength(1);
  proxy.failNext('PATCH', loseResponse);
  await expect.poll(async () => (await jobs.get('a'))?.dueAt, PATIENTLY).toBeGreaterThan(Date.now() + 13_000);
  succeed();
  await untilEmpty();
  expect(runs).toHaveLength(1);
  expect(errors).toMatchObject([{ outcome: 'unknown' }]);
});

it('a failed job keeps its digits and its expiry, and runs with the body that the schema makes', async () => {
  const bucket = circlet.atomic(randomUUID(), { format: 'text' });
  const body = '{"user":7205759403792793611,"at":"2027-01-01T09:00:00Z","order":"9007199254740993"}';
  await bucket.set('a', `{"dueAt":0,"tries":0,"body":${body}}`, { ttlSeconds: 600 });
  const fields = z.object({
    at: z.string().transform((text) => new URL(`date:${text}`)),
    order: z.coerce.bigint(),
  });
  const schema = z.looseObject({ dueAt: z.number(), tries: z.number(), body: fields });
  const stop = new AbortController();
  const run = vi.fn<(body: { order: bigint }) => Promise<void>>(async (given) => {
    stop.abort();
    given.order++;
    throw new Error('down');
  });
  await work(circlet.atomic(bucket.name, { schema }), run, stop.signal, { onError() {} });
  expect(run.mock.calls).toEqual([[{ at: expect.any(URL), order: 9007199254740994n }, 1, 'a']]);
  expect(await bucket.getEntry('a')).toMatchObject({
    value: expect.stringContaining(`"tries":1,"body":${body}`),
    ttlSeconds: expect.any(Number),
  });
});

it('a job runs although the schema gives its body a cycle', async () => {
  const { jobs, stop, untilEmpty } = setUp();
  const body = z.number().transform((id) => {
    const order = { id, lines: [] as object[] };
    order.lines.push({ order });
    return order;
  });
  const schema = z.looseObject({ dueAt: z.number(), tries: z.number(), body });
  await jobs.set('a', job(7));
  const ran: number[] = [];
  const onError = (error: unknown) => stop.abort(error);
  void work(circlet.atomic(jobs.name, { schema }), async ({ id }) => void ran.push(id), stop.signal, {
    onError,
  });
  await expect.poll(() => ran).toEqual([7]);
  await untilEmpty();
});

it('the job of a killed worker runs again when its lease has ended', async () => {
  const { jobs, runs, start, untilEmpty } = setUp();
  await jobs.create('a', job(7));
  const program = join(import.meta.dirname, 'testing/stuck-worker.ts');
  const worker = spawn(process.execPath, [program, cluster.url, jobs.name], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void worker.kill('SIGKILL'));
  expect(String(await once(worker.stdout, 'data'))).toContain('7');
  worker.kill('SIGKILL');
  await once(worker, 'exit');
  const claimed = await jobs.get('a');
  void start();
  await untilEmpty();
  expect(runs).toMatchObject([{ body: 7, tries: expect.toSatisfy((tries) => tries > 1) }]);
  expect(runs[0]?.at).toBeGreaterThanOrEqual(Number(claimed?.dueAt));
});

it.each([
  ['never arrives', drop],
  ['loses its response', loseResponse],
])('a job runs although its claim %s', async (_how, fault) => {
  const { jobs, runs, errors, start, untilEmpty } = setUp();
  const proxy = await proxyTo(cluster.url);
  proxy.relay = (chunks) => chunks;
  proxy.failNext('PATCH', fault);
  await jobs.create('a', job(1));
  void start({ url: proxy.url, leaseMs: 1_000 });
  await untilEmpty();
  expect(runs[0]).toMatchObject({ body: 1 });
  expect(errors).toMatchObject([{ outcome: 'unknown' }]);
});

import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { drop, loseResponse, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from 'circlet/client';
import { expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { all, range } from '../../client/testing/helpers.ts';
import { type Job, job, work } from './jobs.ts';

const cluster = await clusterForFile();
const circlet = connect({ url: cluster.url });

function setUp() {
  const jobs = circlet.atomic<Job<number>>(randomUUID());
  const runs: { body: number; tries: number; at: number }[] = [];
  const errors: unknown[] = [];
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const start = ({
    url = cluster.url,
    leaseMs = 600_000,
    concurrency = 8,
    run = async (_tries: number) => {},
  } = {}) =>
    work<number>(
      connect({ url, retry: false }).atomic(jobs.name),
      (body, tries) => {
        runs.push({ body, tries, at: Date.now() });
        return run(tries);
      },
      stop.signal,
      { leaseMs, concurrency, retryMs: 100, onError: (error) => void errors.push(error) },
    );
  const untilEmpty = () => expect.poll(() => all(jobs.keys()), { timeout: 60_000 }).toEqual([]);
  return { jobs, runs, errors, stop, start, untilEmpty };
}

it('three workers run each job once and none early, and a refused transaction enqueues nothing', async () => {
  const { jobs, runs, errors, start, untilEmpty } = setUp();
  const stock = circlet.atomic<number>(randomUUID());
  await stock.set('tea', 20);
  const wanted = range(22).map((n) => job(n, n * 100));
  for (const [n, each] of wanted.entries()) {
    if (n === 10) for (const _ of range(3)) void start();
    const order = circlet.transaction().create(jobs, `${n}`, each).increment(stock, 'tea', -1, { min: 0 });
    if (n < 20) await order.commit();
    else await expect(order.commit()).rejects.toMatchObject({ code: 'out_of_range' });
  }
  await untilEmpty();
  expect(runs.map(({ body }) => body).toSorted((a, b) => a - b)).toEqual(range(20));
  expect(runs.filter(({ body, at }) => at < Number(wanted[body]?.dueAt))).toEqual([]);
  expect(errors).toEqual([]);
});

it('a job that fails runs again, after a wait that doubles', async () => {
  const { jobs, runs, errors, start, untilEmpty } = setUp();
  await jobs.create('a', job(1));
  void start({ run: async (tries) => (tries < 4 ? await Promise.reject(new Error('down')) : undefined) });
  await untilEmpty();
  expect(runs.map(({ tries }) => tries)).toEqual([1, 2, 3, 4]);
  expect(Number(runs[3]?.at) - Number(runs[2]?.at)).toBeGreaterThanOrEqual(400);
  expect(errors).toHaveLength(3);
});

/** A run that lasts until the test ends it. */
function slowRun() {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  onTestFinished(() => resolve());
  return { run: () => promise, succeed: resolve, fail: () => reject(new Error('down')) };
}

const PATIENTLY = { timeout: 60_000 };
const LOST = { message: expect.stringContaining('lost its lease') };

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

/** Two workers run one job, which is stored as 0.5.0 left it after a try. Each ends with its run. */
async function afterLostLease() {
  const { jobs, runs, errors, stop, start } = setUp();
  const [first, second] = [slowRun(), slowRun()];
  await jobs.create('a', { dueAt: 0, tries: 1, body: 1 });
  const ended = start({ run: first.run, concurrency: 1 });
  await expect.poll(() => runs, PATIENTLY).toHaveLength(1);
  await jobs.update('a', (claimed) => ({ ...job(1), ...claimed, dueAt: 0, workerDueAt: 0 }));
  void start({ run: second.run });
  await expect.poll(() => runs, PATIENTLY).toHaveLength(2);
  stop.abort();
  return { jobs, errors, first, ended };
}

it('a run that has lost its lease reports that, and its success ends the job', async () => {
  const { jobs, errors, first, ended } = await afterLostLease();
  first.succeed();
  await ended;
  expect(await jobs.has('a')).toBe(false);
  expect(errors).toMatchObject([LOST]);
});

it('a run that has lost its lease and fails leaves the lease of the next run', async () => {
  const { jobs, errors, first, ended } = await afterLostLease();
  const claimed = await jobs.get('a');
  first.fail();
  await ended;
  expect(await jobs.get('a')).toEqual(claimed);
  expect(errors).toMatchObject([{ message: 'down' }, LOST]);
});

it.each([
  ['a new job with the same id and body', 'succeed', () => job(1)],
  ['a new job with the same id and body', 'fail', () => job(1)],
  [
    'a job that was rescheduled',
    'succeed',
    (claimed = job(1)) => ({ ...claimed, dueAt: claimed.dueAt + 60_000 }),
  ],
  ['a job whose body was changed', 'succeed', (claimed = job(1)) => ({ ...claimed, body: 2 })],
] as const)('%s stays when earlier runs %s', async (_what, outcome, change) => {
  const { jobs, runs, errors, stop, start } = setUp();
  const slow = slowRun();
  await jobs.create('a', job(1));
  const ended = start({ run: slow.run });
  await expect.poll(() => runs, PATIENTLY).toHaveLength(1);
  stop.abort();
  const stored = await jobs.update('a', change);
  slow[outcome]();
  await ended;
  expect(await jobs.get('a')).toEqual(stored);
  expect(errors).not.toContainEqual(expect.objectContaining(LOST));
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
  expect(run.mock.calls).toEqual([[{ at: expect.any(URL), order: 9007199254740994n }, 1]]);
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

it("jobs run as earlier releases' workers left them", async () => {
  const { jobs, runs, start, untilEmpty } = setUp();
  await jobs.create('0.5.0', { dueAt: 5, tries: 2, body: 5 });
  await jobs.create('0.6.0', { dueAt: 6, workerDueAt: 6, tries: 3, body: 6, origin: '"first"' });
  void start();
  await untilEmpty();
  expect(Object.fromEntries(runs.map(({ body, tries }) => [body, tries]))).toEqual({ 5: 3, 6: 4 });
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

it('a worker reports each value that is no job, leaves it, and runs the jobs beside it', async () => {
  const { jobs, runs, errors, start } = setUp();
  const strays = { bare: { to: 'ada' }, null: null, untried: { dueAt: 0, body: 2 } };
  await circlet.atomic(jobs.name).setMany(Object.entries(strays));
  await jobs.create('job', job(1));
  void start();
  await expect.poll(() => all(jobs.keys()), { timeout: 60_000 }).toEqual(Object.keys(strays));
  await expect
    .poll(() => errors)
    .toMatchObject(range(3).map(() => ({ message: expect.stringContaining('no job') })));
  expect(runs).toMatchObject([{ body: 1 }]);
});

it('a worker that is stopped finishes the job that it has begun', async () => {
  const { jobs, stop, start } = setUp();
  await jobs.create('a', job(1));
  await start({ run: async () => stop.abort() });
  expect(await jobs.has('a')).toBe(false);
});

it('a worker whose watch is refused ends with that error', async () => {
  const proxy = await proxyTo(cluster.url);
  proxy.fault = () => respond(403, { code: 'forbidden' });
  await expect(setUp().start({ url: proxy.url })).rejects.toMatchObject({ status: 403 });
});

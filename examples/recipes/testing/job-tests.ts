import { randomUUID } from 'node:crypto';
import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { type CircletError, UNCHANGED } from 'circlet/client';
import { expect, it } from 'vitest';
import { all, range } from '../../../client/testing/helpers.ts';
import { type Job, job } from '../jobs.ts';
import { javascriptWorker, PATIENTLY, queueOf, slowRun, type Worker } from './queue.ts';

const HOUR_MS = 3_600_000;
const LOST = { message: expect.stringContaining('lost its lease') };
/** No client repeats a request after this response. */
const FORBIDDEN = respond(
  403,
  { type: 'urn:circlet:problem:forbidden', code: 'forbidden', status: 403, detail: 'Cut off.' },
  { 'content-type': 'application/problem+json', 'circlet-trace-id': '1' },
);

const fail = () => Promise.reject(new Error('down'));
const withEndedLease = (claimed: Job<number>) => ({ ...claimed, dueAt: 0, workerDueAt: 0 });

/** The tests that the job queue passes in each language. */
export function testJobs(worker: Worker, url: string): void {
  const setUp = () => queueOf(worker, url);

  it('three workers run each job once and none early, and a refused transaction enqueues nothing', async () => {
    const { circlet, jobs, runs, errors, start, untilEmpty } = setUp();
    const stock = circlet.atomic<number>(randomUUID());
    await stock.set('tea', 20);
    const wanted = range(22).map((n) => job(n, n * 100));
    for (const [n, each] of wanted.entries()) {
      if (n === 10) for (const _ of range(3)) void start();
      const order = circlet.transaction().create(jobs, `${n}`, each).increment(stock, 'tea', -1, { min: 0 });
      const outcome = await order.commit().then(
        () => 'committed',
        (error: CircletError) => error.code,
      );
      expect(outcome).toBe(n < 20 ? 'committed' : 'out_of_range');
    }
    await untilEmpty();
    expect(runs.map(({ body }) => body).toSorted((a, b) => a - b)).toEqual(range(20));
    expect(runs.filter(({ id, body }) => id !== `${body}`)).toEqual([]);
    expect(runs.filter(({ body, at }) => at < Number(wanted[body]?.dueAt))).toEqual([]);
    expect(errors).toEqual([]);
  });

  it('a job that fails waits for each delay in turn, and the last one repeats', async () => {
    const { jobs, runs, errors, start, untilEmpty } = setUp();
    await jobs.create('a', job(1));
    void start({ delaysMs: [0, 700], run: async (tries) => (tries < 4 ? await fail() : undefined) });
    await untilEmpty();
    expect(runs.map(({ tries }) => tries)).toEqual([1, 2, 3, 4]);
    for (const i of [2, 3]) expect(Number(runs[i]?.at) - Number(runs[i - 1]?.at)).toBeGreaterThanOrEqual(700);
    expect(errors).toHaveLength(3);
  });

  it('a job becomes a dead letter when it fails after the last delay', async () => {
    const { jobs, dead, runs, start, untilEmpty } = setUp();
    await jobs.create('a', job(7));
    void start({ delaysMs: [0, 0], dead: dead.name, run: fail });
    await untilEmpty();
    expect(await dead.get('a')).toEqual({ body: 7, tries: 3, error: 'down' });
    expect(runs).toHaveLength(3);
  });

  it.each([
    ['before', false],
    ['after', true],
  ])('a worker that is cut off just %s it gives up leaves one dead letter', async (_when, arrives) => {
    const { jobs, dead, errors, start, untilEmpty } = setUp();
    const proxy = await proxyTo(url);
    proxy.relay = (chunks) => chunks;
    proxy.fault = ({ method }) => {
      if (method === 'GET' || method === 'PATCH') return undefined;
      proxy.fault = () => FORBIDDEN;
      return async (forward) => {
        if (arrives) await forward();
        return await FORBIDDEN(forward);
      };
    };
    await jobs.create('a', job(7));
    const options = { delaysMs: [], dead: dead.name, run: fail };
    void start({ ...options, url: proxy.url });
    await expect.poll(() => errors, PATIENTLY).toContainEqual(expect.objectContaining({ code: 'forbidden' }));
    expect([await jobs.has('a'), await dead.has('a')]).toEqual([!arrives, arrives]);
    await jobs.update('a', (claimed) => (claimed ? withEndedLease(claimed) : UNCHANGED));
    void start(options);
    await untilEmpty();
    expect(await dead.get('a')).toMatchObject({ body: 7, tries: arrives ? 1 : 2 });
  });

  it('a job whose dead letter is refused stays, and waits for the last delay', async () => {
    const { jobs, dead, errors, start } = setUp();
    await Promise.all([jobs.create('a', { ...job(7), tries: 1 }), dead.create('a', 'earlier')]);
    void start({ delaysMs: [HOUR_MS], dead: dead.name, run: fail });
    await expect
      .poll(async () => (await jobs.get('a'))?.dueAt, PATIENTLY)
      .toBeGreaterThan(Date.now() + HOUR_MS / 2);
    await expect.poll(() => errors).toMatchObject([{ message: 'down' }, { code: 'precondition_failed' }]);
    expect(await dead.get('a')).toBe('earlier');
  });

  it('a job that is replaced during its last try stays, and leaves no dead letter', async () => {
    const { jobs, dead, errors, stop, start } = setUp();
    await jobs.create('a', job(1));
    const next = job(2, HOUR_MS);
    const run = () =>
      jobs
        .set('a', next)
        .then(() => stop.abort())
        .then(fail);
    await start({ delaysMs: [], dead: dead.name, run });
    expect([await jobs.get('a'), await dead.get('a')]).toEqual([next, undefined]);
    expect(errors).toMatchObject([{ message: 'down' }]);
  });

  /** Two workers run one job, which is stored as 0.5.0 left it after a try. Each ends with its run. */
  async function afterLostLease(givesUp = false) {
    const { jobs, dead, runs, errors, stop, start } = setUp();
    const [first, second] = [slowRun(), slowRun()];
    await jobs.create('a', { dueAt: 0, tries: 1, body: 1 });
    const ended = start({ run: first.run, concurrency: 1, ...(givesUp && { dead: dead.name }) });
    await expect.poll(() => runs, PATIENTLY).toHaveLength(1);
    await jobs.update('a', (claimed) => withEndedLease({ ...job(1), ...claimed }));
    void start({ run: second.run });
    await expect.poll(() => runs, PATIENTLY).toHaveLength(2);
    stop.abort();
    return { jobs, dead, errors, first, ended };
  }

  it('a run that has lost its lease reports that, and its success ends the job', async () => {
    const { jobs, errors, first, ended } = await afterLostLease();
    first.succeed();
    await ended;
    expect(await jobs.has('a')).toBe(false);
    expect(errors).toMatchObject([LOST]);
  });

  it.each([
    ['fails', false],
    ['fails for the last time', true],
  ])('a run that has lost its lease and %s leaves the job to the next run', async (_how, givesUp) => {
    const { jobs, dead, errors, first, ended } = await afterLostLease(givesUp);
    const claimed = await jobs.get('a');
    first.fail();
    await ended;
    expect(await jobs.get('a')).toEqual(claimed);
    expect(await dead.has('a')).toBe(false);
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

  it("jobs run as earlier releases' workers left them", async () => {
    const { jobs, runs, start, untilEmpty } = setUp();
    await jobs.create('0.5.0', { dueAt: 5, tries: 2, body: 5 });
    await jobs.create('0.6.0', { dueAt: 6, workerDueAt: 6, tries: 3, body: 6, origin: '"first"' });
    await jobs.create('0.7.0', { dueAt: 7, tries: 0, body: 7 });
    void start();
    await untilEmpty();
    expect(Object.fromEntries(runs.map(({ body, tries }) => [body, tries]))).toEqual({ 5: 3, 6: 4, 7: 1 });
  });

  it('a worker reports each value that is no job, leaves it, and runs the jobs beside it', async () => {
    const { circlet, jobs, runs, errors, start } = setUp();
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
    const proxy = await proxyTo(url);
    proxy.fault = () => FORBIDDEN;
    await expect(setUp().start({ url: proxy.url })).rejects.toMatchObject({ code: 'forbidden' });
  });
}

/** Tests a worker beside one in JavaScript. `enqueue` stores a job with the `job` of the worker's language. */
export function testSharedJobs(
  worker: Worker,
  enqueue: (bucket: string, id: string, body: number, delayMs: number) => Promise<void>,
  url: string,
): void {
  it('JavaScript runs a job of the other language, after its delay', async () => {
    const { jobs, runs, errors, start, untilEmpty } = queueOf(javascriptWorker, url);
    const earliest = Date.now() + 700;
    await enqueue(jobs.name, 'a', 7, 700);
    void start();
    await untilEmpty();
    expect(runs).toEqual([{ id: 'a', body: 7, tries: 1, at: expect.toSatisfy((at) => at >= earliest) }]);
    expect(errors).toEqual([]);
  });

  it('a worker renews its lease, so JavaScript leaves a long job alone', async () => {
    const { jobs, runs, errors, start, untilEmpty } = queueOf(worker, url);
    const { run, succeed } = slowRun();
    await jobs.create('a', job(1));
    void start({ leaseMs: 3_000, run });
    await expect.poll(() => runs, PATIENTLY).toHaveLength(1);
    void start({ worker: javascriptWorker });
    await expect
      .poll(async () => (await jobs.get('a'))?.dueAt, PATIENTLY)
      .toBeGreaterThan(Date.now() + 6_500);
    succeed();
    await untilEmpty();
    expect(runs).toHaveLength(1);
    expect(errors).toEqual([]);
  });

  it.each([
    ['from', javascriptWorker, worker],
    ['by', worker, javascriptWorker],
  ])(
    'a job that is taken over %s JavaScript is still the same job for its first run',
    async (_how, one, other) => {
      const { jobs, runs, errors, stop, start } = queueOf(one, url);
      const [first, second] = [slowRun(), slowRun()];
      await jobs.create('a', job(1));
      const ended = start({ run: first.run, concurrency: 1 });
      await expect.poll(() => runs, PATIENTLY).toHaveLength(1);
      await jobs.update('a', (claimed) => withEndedLease({ ...job(1), ...claimed }));
      void start({ worker: other, run: second.run });
      await expect.poll(() => runs, PATIENTLY).toMatchObject([{ tries: 1 }, { tries: 2 }]);
      stop.abort();
      first.succeed();
      await ended;
      expect(await jobs.has('a')).toBe(false);
      expect(errors).toMatchObject([LOST]);
    },
  );
}

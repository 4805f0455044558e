import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { hasHistory, previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { afterAll, describe, it } from 'vitest';
import { newBucket, range } from '../../testing/helpers.ts';
import { connect } from '../index.ts';
import { LOCK_QUEUE_PREFIX } from '../names.ts';

const EARLIER = RELEASE.format8;
const PATIENT = { timeout: 60_000 };
const LEASE = { ttlSeconds: 600 };
const { url } = await clusterForFile();

const folder = mkdtempSync(join(tmpdir(), 'circlet-locks-'));
afterAll(() => rmSync(folder, { recursive: true }));
const earlier = hasHistory(EARLIER) ? previousReleaseIn(folder, EARLIER) : undefined;
const connectOf = (release: string): typeof connect =>
  release === EARLIER ? createRequire(import.meta.url)(`${earlier}/client/src/index.ts`).connect : connect;

describe.skipIf(earlier === undefined).concurrent.each([
  ['today', 'today'],
  ['today', EARLIER],
  [EARLIER, 'today'],
])('an owner of %s and waiters of %s', (ofOwner, ofWaiters) => {
  function setUp() {
    const bucket = newBucket();
    const owner = connectOf(ofOwner)({ url }).atomic(bucket);
    const places = async () => Object.keys((await owner.get(`${LOCK_QUEUE_PREFIX}k`)) ?? {}).length;
    return { bucket, owner, places };
  }

  it('a waiter has its whole lease when it begins, and goes before an owner that asks again', async ({
    expect,
  }) => {
    const { bucket, owner, places } = setUp();
    const first = await owner.lock('k', LEASE);
    const waiting = connectOf(ofWaiters)({ url }).atomic(bucket).lock('k', LEASE);
    await expect.poll(places, PATIENT).toBe(1);
    await first.release();
    await expect(owner.lock('k', { waitMs: 0 })).rejects.toMatchObject({ code: 'lock_held' });
    await using _ = await waiting;
    expect((await owner.getEntry('k'))?.ttlSeconds).toBeGreaterThan(500);
  });

  it.for([1, 40])(
    '%i dead waiters do not block the lock for their leases',
    async (count, { expect, onTestFinished }) => {
      const { bucket, owner, places } = setUp();
      const first = await owner.lock('k', LEASE);
      const dead = new AbortController();
      onTestFinished(() => dead.abort());
      const send = (to: string, init: RequestInit) =>
        fetch(to, { ...init, signal: AbortSignal.any([dead.signal, init.signal as AbortSignal]) });
      const doomed = connectOf(ofWaiters)({ url, fetch: send }).atomic(bucket);
      void Promise.allSettled(range(count).map(() => doomed.lock('k', { ...LEASE, signal: dead.signal })));
      await expect.poll(places, PATIENT).toBe(count);
      const waiting = connect({ url }).atomic(bucket).lock('k', { waitMs: 20_000 });
      await expect.poll(places, PATIENT).toBe(count + 1);
      dead.abort();
      await first.release();
      expect(await (await waiting).release()).toBe(true);
    },
  );
});

it.skipIf(earlier === undefined)(
  `requests to /v1/locks share a queue with clients of ${EARLIER}`,
  async ({ expect }) => {
    const bucket = newBucket();
    const locks = connectOf(EARLIER)({ url }).atomic(bucket);
    const places = async () => Object.keys((await locks.get(`${LOCK_QUEUE_PREFIX}k`)) ?? {}).length;
    const order: number[] = [];
    const overHttp = async (at: number) => {
      const response = await fetch(`${url}/v1/locks/${bucket}/k?wait=60`, { method: 'POST' });
      const { lease } = (await response.json()) as { lease: string };
      order.push(at);
      expect((await fetch(`${url}/v1/locks/${bucket}/k?lease=${lease}`, { method: 'DELETE' })).status).toBe(
        204,
      );
    };
    const first = await locks.lock('k', LEASE);
    const done: Promise<unknown>[] = [];
    for (const at of range(5)) {
      done.push(at % 2 === 0 ? overHttp(at) : locks.withLock('k', () => order.push(at), LEASE));
      await expect.poll(places, PATIENT).toBe(at + 1);
    }
    await first.release();
    await Promise.all(done);
    expect(order).toEqual(range(5));
  },
);

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { hasHistory, previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { startHalfUpgraded } from '@circlet/cluster/testing/half-upgraded.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { afterAll, describe, type ExpectStatic, it, onTestFinished } from 'vitest';
import { failureOf, newBucket, range } from '../../testing/helpers.ts';
import { connect, type Lock } from '../index.ts';
import { LOCK_QUEUE_PREFIX } from '../names.ts';

const POLLING = { timeout: 60_000 };
const LEASE = { ttlSeconds: 600 };
const NAMED = { ...LEASE, value: 'today' };
const RELEASES = [RELEASE.format8, RELEASE.v020];
const { url } = await clusterForFile();

const folder = mkdtempSync(join(tmpdir(), 'circlet-locks-'));
afterAll(() => rmSync(folder, { recursive: true }));
const hasReleases = [...RELEASES, RELEASE.v030].every(hasHistory);
for (const release of hasReleases ? [...RELEASES, RELEASE.v030] : []) {
  mkdirSync(join(folder, release));
  previousReleaseIn(join(folder, release), release);
}
const rootOf = (release: string) => join(folder, release, 'previous');
const connectOf = (release: string): typeof connect =>
  release === 'today'
    ? connect
    : createRequire(import.meta.url)(`${rootOf(release)}/client/src/index.ts`).connect;

async function placesIn(at: string, bucket: string): Promise<number> {
  const queue = await connect({ url: at }).atomic(bucket).get(`${LOCK_QUEUE_PREFIX}k`);
  return Object.keys(queue ?? {}).length;
}

describe.skipIf(!hasReleases).concurrent.each(
  RELEASES.flatMap((release) => [
    ['today', release],
    [release, 'today'],
  ]),
)('an owner of %s and waiters of %s', (ofOwner, ofWaiters) => {
  function setUp() {
    const bucket = newBucket();
    return { bucket, owner: connectOf(ofOwner)({ url }).atomic(bucket), places: () => placesIn(url, bucket) };
  }

  it('a waiter has its whole lease when it begins, and goes before an owner that asks again', async ({
    expect,
  }) => {
    const { bucket, owner, places } = setUp();
    const first = await owner.lock('k', LEASE);
    const waiting = connectOf(ofWaiters)({ url }).atomic(bucket).lock('k', LEASE);
    await expect.poll(places, POLLING).toBe(1);
    await first.release();
    await expect(owner.lock('k', { waitMs: 0 })).rejects.toMatchObject({ code: 'lock_held' });
    await using _ = await waiting;
    expect((await owner.getEntry('k'))?.ttlSeconds).toBeGreaterThan(500);
  });

  it.for([1, 40])(
    '%i dead waiters do not block the lock for their leases',
    async (count, { expect, onTestFinished: whenDone }) => {
      const { bucket, owner, places } = setUp();
      const first = await owner.lock('k', LEASE);
      const dead = new AbortController();
      whenDone(() => dead.abort());
      const send = (to: string, init: RequestInit) =>
        fetch(to, { ...init, signal: AbortSignal.any([dead.signal, init.signal as AbortSignal]) });
      const doomed = connectOf(ofWaiters)({ url, fetch: send }).atomic(bucket);
      void Promise.allSettled(range(count).map(() => doomed.lock('k', { ...LEASE, signal: dead.signal })));
      await expect.poll(places, POLLING).toBe(count);
      const waiting = connect({ url }).atomic(bucket).lock('k', { waitMs: 20_000 });
      await expect.poll(places, POLLING).toBe(count + 1);
      dead.abort();
      await first.release();
      expect(await (await waiting).release()).toBe(true);
    },
  );
});

/** Each worker queues behind the one before, and then takes the lock ten more times to increment a counter. */
async function expectTurns(
  workers: readonly { readonly release: string; readonly url: string }[],
  expect: ExpectStatic,
) {
  const bucket = newBucket();
  const at = workers[0]?.url ?? '';
  const shared = connect({ url: at }).atomic<number>(bucket);
  const first = await shared.lock('k', NAMED);
  const turns: { readonly worker: number; readonly token: bigint }[] = [];
  const working: Promise<void>[] = [];
  for (const [worker, own] of workers.entries()) {
    const locks = connectOf(own.release)({ url: own.url }).atomic(bucket);
    const increment = async ({ token }: Lock) => {
      turns.push({ worker, token });
      // A lock of an earlier client must show neither its predecessor's value nor as free.
      if (own.release !== 'today') expect(await shared.holder('k')).toMatchObject({ value: '' });
      await shared.set('count', ((await shared.get('count')) ?? 0) + 1);
    };
    const work = async () => {
      for (const _ of range(11))
        await locks.withLock('k', increment, own.release === 'today' ? NAMED : LEASE);
    };
    working.push(work());
    await expect.poll(() => placesIn(at, bucket), POLLING).toBe(worker + 1);
  }
  await first.release();
  await Promise.all(working);
  expect(turns.slice(0, workers.length).map(({ worker }) => worker)).toEqual(range(workers.length));
  expect(turns).toEqual(turns.toSorted((a, b) => Number(a.token - b.token)));
  expect(await shared.get('count')).toBe(turns.length);
}

it.skipIf(!hasReleases)('clients of four releases take turns at one lock', async ({ expect }) => {
  const releases = ['today', ...RELEASES, RELEASE.v030, 'today', ...RELEASES.toReversed()];
  await expectTurns(
    releases.map((release) => ({ release, url })),
    expect,
  );
});

async function halfUpgraded(release: string) {
  const cluster = await startHalfUpgraded(rootOf(release));
  onTestFinished(() => cluster.down());
  return cluster;
}

it.skipIf(!hasReleases)(
  "today's clients take turns through coordinators of 0.2.0 and of today",
  async ({ expect }) => {
    const { today, earlier } = await halfUpgraded(RELEASE.v020);
    const urls = [today, earlier, earlier, today];
    await expectTurns(
      urls.map((each) => ({ release: 'today', url: each })),
      expect,
    );
    // Some of these wait in the client, and only one of the coordinators knows reservations.
    const locks = connect({ url: [today, earlier] }).atomic(newBucket());
    const owner = await locks.lock('k', LEASE);
    const turns = Promise.all(range(24).map(() => locks.withLock('k', ({ token }) => token)));
    await expect(locks.lock('k', { waitMs: 3_000 })).rejects.toMatchObject({ code: 'lock_held' });
    await owner.release();
    expect(new Set(await turns).size).toBe(24);
  },
);

it.skipIf(!hasReleases)(
  'a coordinator without /v1/locks makes the client say what to upgrade',
  async ({ expect }) => {
    const { earlier } = await halfUpgraded(RELEASE.format8);
    const failure = await failureOf(connect({ url: earlier }).atomic('b').lock('k'));
    expect(failure.message).toContain('Upgrade the coordinators to 0.2.0');
  },
);

it.skipIf(!hasReleases)(
  'a cluster that still runs 0.3.0 in part shares locks with values, and refuses revisions',
  async ({ expect }) => {
    const { today, earlier } = await halfUpgraded(RELEASE.v030);
    await expectTurns(
      [today, earlier].flatMap((each) => ['today', RELEASE.v030].map((release) => ({ release, url: each }))),
      expect,
    );
    let via = today;
    const bucket = newBucket();
    const reader = connect({ url: today }).atomic(bucket);
    const keys = connect({
      url: today,
      retry: false,
      fetch: (to, init) => fetch(to.replace(today, via), init),
    }).atomic(bucket);
    await using lock = await keys.lock('k', NAMED);
    const { revision } = await keys.set('n', 0);
    const swap = () => failureOf(keys.compareAndSet('n', { revision }, 1));

    via = earlier;
    expect((await failureOf(lock.setValue('new'))).message).toContain('Upgrade');
    expect((await failureOf(keys.holder('k'))).message).toContain('Upgrade');
    expect(await reader.holder('k')).toEqual({ token: lock.token, value: '' });
    expect((await swap()).problem?.reason).toBe('if_match');

    via = today;
    await lock.renew();
    expect(await reader.holder('k')).toEqual({ token: lock.token, value: 'new' });
    expect((await swap()).problem?.reason).toBe('owners_too_old');
    expect(await reader.get('n')).toBe(0);
  },
);

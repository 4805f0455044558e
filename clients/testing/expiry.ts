import { expect } from 'vitest';
import type { Step } from './driver.ts';
import { ATOMIC, ONE, type SCENARIOS, type Stage } from './scenarios.ts';

const BUCKET_TTL = 7000;
const SET: Step = { op: 'set', key: 'k', value: [1] };
const GET: Step = { op: 'get', key: 'k' };

/** The seconds that the key has left, rounded up to a thousand, or 0 if it never expires. */
async function ttlOf({ direct, bucket }: Stage, kind = ATOMIC): Promise<number> {
  const { siblings } = await direct.raw.get(bucket, 'k', kind);
  expect(siblings).toHaveLength(1);
  return Math.ceil((siblings[0]?.ttlSeconds ?? 0) / 1000) * 1000;
}

const withBucketTtl = ({ direct, bucket }: Stage) => direct.raw.setBucket(bucket, { ttlSeconds: BUCKET_TTL });

/** The rows of `CAPABILITIES` about the expiry of a value that a call changes. */
export const EXPIRY: typeof SCENARIOS = {
  async 'Keep the expiry: the lifetime applies only to a key without one'(stage) {
    for (const atomic of [false, true]) {
      for (const ttl of [1000, 5000]) await stage.call('set', { atomic, value: 1, keepTtl: true, ttl });
      expect(await ttlOf(stage, { atomic })).toBe(1000);
    }
  },

  async "Keep the expiry: an update or a compare-and-set does unless it names a TTL, and only a new value gets the bucket's"(
    stage,
  ) {
    await withBucketTtl(stage);
    for (const [op, atomic] of [
      ['add', false],
      ['add', true],
      ['swap', true],
    ] as const) {
      const ttls = [];
      for (const ttl of [undefined, 1000, undefined, 0, undefined]) {
        await stage.call(op, { atomic, value: [1], ...(ttl !== undefined && { ttl }) });
        ttls.push(await ttlOf(stage, { atomic }));
      }
      expect(ttls).toEqual([BUCKET_TTL, 1000, 1000, 0, 0]);
      await stage.call('delete', { atomic });
    }
  },

  async 'Keep the expiry: a compare-and-set with only a revision or an ETag does, and a set with it does not'(
    stage,
  ) {
    await withBucketTtl(stage);
    for (const field of ['revision', 'etag'] as const)
      for (const [op, ttl] of [
        ['swap', 1000],
        ['set', BUCKET_TTL],
      ] as const) {
        const version = await stage.direct.atomic(stage.bucket).set('k', 0, { ttlSeconds: 1000 });
        await stage.call(op, { ...ONE, if: String(version[field]) });
        expect([await stage.call('get', ATOMIC), await ttlOf(stage)]).toEqual([1, ttl]);
      }
  },

  async 'Keep the expiry: an update of an ordinary key keeps the instant, also if the value goes meanwhile'(
    stage,
  ) {
    const { call, proxy, direct, bucket } = stage;
    const keys = direct.bucket(bucket);
    await keys.set('k', [1], { ttlSeconds: 1000 });
    const before = await keys.getEntry('k');
    await call('add', { value: [2] });
    expect(await keys.getEntry('k')).toMatchObject({ value: [1, 2], expiresAt: before?.expiresAt });
    proxy.failNext('PUT', (forward) => keys.delete('k').then(forward));
    await call('add', { value: [3] });
    expect(await call('ttl', { merge: true })).toBeCloseTo(1000, -3);
  },

  async 'Keep the expiry: a transaction does for a key that it reads or checks, wherever the check stands'(
    stage,
  ) {
    await withBucketTtl(stage);
    const keys = stage.direct.atomic(stage.bucket);
    const check = (condition: unknown): Step => ({ op: 'check', key: 'k', if: String(condition) });
    const cases: [number, (version: { etag: string; revision: bigint }) => Step[]][] = [
      [1000, () => [GET, SET]],
      [1000, ({ etag }) => [check(etag), SET]],
      [1000, ({ revision }) => [SET, check(revision)]],
      [0, () => [GET, { ...SET, ttl: 0 }]],
      [3000, () => [GET, { ...SET, ttl: 3000 }, SET]],
      [3000, () => [{ ...SET, ttl: 3000 }, GET, SET]],
      [BUCKET_TTL, () => [SET]],
      [BUCKET_TTL, () => [check('exists'), SET]],
      [BUCKET_TTL, () => [SET, GET, SET]],
      [BUCKET_TTL, () => [GET, { op: 'delete', key: 'k' }, SET]],
    ];
    for (const [ttl, stepsFor] of cases) {
      const steps = stepsFor(await keys.set('k', 0, { ttlSeconds: 1000 }));
      await stage.call('transact', { steps });
      expect(await ttlOf(stage), JSON.stringify(steps)).toBe(ttl);
    }
  },
};

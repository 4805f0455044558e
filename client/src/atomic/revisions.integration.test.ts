import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { failureOf, newBucket } from '../../testing/helpers.ts';
import { connect } from '../index.ts';

const client = connect({ url: (await clusterForFile()).url });

it('each conditional write takes the present revision, and refuses an earlier one', async () => {
  const keys = client.atomic<number>(newBucket());
  const { revision: old } = await keys.set('k', 0);
  const ifRevision = (await keys.compareAndSet('k', { revision: old }, 1))?.revision;
  expect(await keys.compareAndSet('k', { revision: old }, 9)).toBeUndefined();
  expect(await keys.compareAndDelete('k', { revision: old })).toBe(false);
  expect((await failureOf(keys.touch('k', { ttlSeconds: 1, ifRevision: old }))).status).toBe(412);
  expect((await failureOf(keys.patch('k', [{ op: 'increment', by: 1 }], { ifRevision: old }))).status).toBe(
    412,
  );
  expect(await keys.touch('k', { ttlSeconds: 600, ifRevision })).toBe(true);
  const { revision, counter } = await keys.patch('k', [{ op: 'increment', by: 1 }], { ifRevision });
  expect(counter).toBe(2);
  expect(await keys.compareAndDelete('k', { revision })).toBe(true);
});

it('a write that reuses an idempotency key with another revision is no retry', async () => {
  const keys = client.atomic<number>(newBucket());
  const { revision } = await keys.set('k', 0);
  const swap = (at: bigint) => keys.compareAndSet('k', { revision: at }, 1, { idempotencyKey: 'once' });
  await swap(revision);
  expect((await failureOf(swap(revision + 1n))).code).toBe('idempotency_mismatch');
});

it.each([{}, { atomic: true, ifMatch: '*' }])(
  'ifRevision is refused with the options %j',
  async (options) => {
    const failure = await failureOf(client.raw.put('b', 'k', '', { ...options, ifRevision: 1n }));
    expect(failure).toMatchObject({ code: 'invalid_parameter', outcome: 'none' });
  },
);

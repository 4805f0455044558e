import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { clientAt, textAt, textsOf } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3, coordinators: 2 });
});
afterAll(() => cluster.down());

it('two clients that do 1,000 read-modify-writes on one key through two coordinators never see more than two siblings', async () => {
  const seen: number[] = [];
  const client = async (url: string): Promise<void> => {
    for (let i = 0; i < 1_000; i++) {
      const { siblings, context } = await clientAt(url).get('counters', 'one');
      seen.push(siblings.length);
      await clientAt(url).put('counters', 'one', String(i), { context });
    }
  };
  await Promise.all(cluster.urls.map(client));
  expect(Math.max(...seen)).toBeLessThanOrEqual(2);
});

it('a read that sends a context returns a state at least that new through any coordinator', async () => {
  const [first = '', second = ''] = cluster.urls;
  let context: string | undefined;
  for (let i = 0; i < 100; i++) {
    ({ context } = await clientAt(first).put('session', 'mine', `value ${i}`, { w: 1, context }));
    expect(await textAt(second, 'session', 'mine', { r: 1, context })).toBe(`value ${i}`);
  }
});

it('a conditional put or a delete retried through another coordinator succeeds, and spares later writes', async () => {
  const [first, second] = [clientAt(cluster.urls[0]), clientAt(cluster.urls[1])];
  const key = ['again', 'one'] as const;
  const { context, etag: ifMatch } = await first.put(...key, 'first');
  const change = { context, ifMatch, idempotencyKey: 'change' };
  await first.put(...key, 'mine', change);
  const again = await second.put(...key, 'mine', change);
  await expect(second.put(...key, 'theirs', { context, ifMatch })).rejects.toMatchObject({
    code: 'precondition_failed',
  });
  await expect(first.delete(...key, { idempotencyKey: 'remove' })).rejects.toMatchObject({ status: 400 });
  const removal = { idempotencyKey: 'remove', context: must(again.context, 'of the write') };
  await first.delete(...key, removal);
  await first.put(...key, 'newer');
  await second.delete(...key, removal);
  expect(textsOf(await second.get(...key))).toContain('newer');
});

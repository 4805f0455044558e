import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { afterAll, expect, it } from 'vitest';
import { failureOf, newBucket, union } from '../../testing/helpers.ts';
import { ConflictError, connect, ValueError } from '../index.ts';

const cluster = await clusterForFile();
// One connection is enough for the writes, however many streams are open.
const circlet = connect({ url: cluster.url, maxConnections: 1 });
afterAll(() => circlet.close());

it('a watch decodes as getEntry does, and goes on after a key that conflicts or cannot be decoded', async () => {
  const name = newBucket();
  const stored = { bad: ['{'], equal: ['[1]', '[1]'], two: ['[1]', '[2]'] };
  for (const [key, values] of Object.entries(stored))
    for (const value of values) await circlet.raw.put(name, key, value, { w: 'all' });
  await using plain = await circlet.bucket(name).mirror();
  await using merged = await circlet.bucket(name, { merge: union }).mirror();
  expect(Object.fromEntries(plain)).toEqual({ equal: [1] });
  expect(Object.fromEntries(plain.errors)).toEqual({
    bad: expect.any(ValueError),
    two: expect.any(ConflictError),
  });
  expect(merged.get('two')).toEqual([1, 2]);
  await circlet.bucket(name).set('bad', 'mended');
  await circlet.bucket(name).delete('two');
  await expect
    .poll(() => [Object.fromEntries(plain), plain.errors.size])
    .toEqual([{ bad: 'mended', equal: [1] }, 0]);
});

it('the changes of an atomic key have versions that compareAndSet accepts', async () => {
  const counters = circlet.atomic<number>(newBucket());
  const seen: unknown[] = [];
  for await (const change of counters.watch({ key: 'n' })) {
    seen.push(change.value);
    if (change.value === 2) break;
    if (change.type === 'set') await counters.compareAndSet('n', change, change.value + 1);
    else await counters.create('n', 1);
  }
  expect([...new Set(seen)]).toEqual([undefined, 1, 2]);
});

it('a later watch resumes at the cursor of an earlier one', async () => {
  const bucket = circlet.bucket(newBucket(), { w: 'all' });
  await bucket.set('old', 1);
  const stop = new AbortController();
  let cursor: string | undefined;
  const onStatus = (status: { cursor: string | undefined }) => (cursor = status.cursor) && stop.abort();
  for await (const { key } of bucket.watch({ signal: stop.signal, onStatus })) expect(key).toBe('old');
  await bucket.delete('old');
  expect((await bucket.watch({ cursor }).next()).value).toEqual({ type: 'delete', key: 'old' });
});

it('a watch refuses a key together with a prefix', async () => {
  const changes = circlet.bucket('b').watch({ key: 'a', prefix: 'a' });
  expect((await failureOf(changes.next())).message).toContain('not both');
});

it.each(['bucket', 'atomic'] as const)(
  'the watch of %s refuses an undefined key, a callback and a bad cursor',
  async (kind) => {
    const handle = kind === 'atomic' ? circlet.atomic('b') : circlet.bucket('b');
    const refusal = async (...args: unknown[]) =>
      (await failureOf((async () => await handle.watch(...(args as [])).next())())).message;
    expect(await refusal({ key: undefined })).toContain('is undefined');
    expect(await refusal({ key: 'k' }, () => undefined)).toContain('for await');
    expect(await refusal({ cursor: '!' })).toContain('The cursor must be');
  },
);

it('a coordinator points to the query if the path of a watch has a key', async () => {
  const response = await fetch(`${cluster.url}/v1/watch/kv/f/a`);
  expect(response.status).toBe(400);
  expect(await response.text()).toContain('?key=');
});

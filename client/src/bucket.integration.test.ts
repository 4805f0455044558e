import { inspect } from 'node:util';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, expectTypeOf, it } from 'vitest';
import * as z from 'zod';
import { all, failureOf, newBucket, range, union } from '../testing/helpers.ts';
import { BatchError, type BucketProperties, ConflictError, connect, ValueError } from './index.ts';

const { url } = await clusterForFile({ reconcilers: new URL('../../examples/reconcilers', import.meta.url) });
const circlet = connect({ url });
const { raw } = circlet;

async function bucketWith(properties: BucketProperties): Promise<string> {
  const name = newBucket();
  await raw.setBucket(name, properties);
  return name;
}

/** Puts without a context, which become siblings. */
async function putConcurrently(bucket: string, key: string, values: readonly unknown[]): Promise<void> {
  for (const value of values) await raw.put(bucket, key, JSON.stringify(value));
}

describe.each(['siblings', 'lww', 'max-number'])('in a bucket with reconcile=%s', (reconcile) => {
  it.each(['one client', 'two clients'])(
    'the latest set or delete by %s decides what get returns',
    async (writers) => {
      const name = await bucketWith({ reconcile });
      const first = circlet.bucket<number>(name);
      const second = writers === 'one client' ? first : connect({ url }).bucket<number>(name);
      expect(await first.get('k')).toBeUndefined();
      await first.set('k', 9);
      await second.set('k', 5);
      expect(await first.get('k')).toBe(5);
      await first.delete('k');
      expect(await second.get('k')).toBeUndefined();
      await second.set('k', 1);
      expect(await first.get('k')).toBe(1);
      expect(await first.update('k', (n = 0) => n - 1)).toBe(0);
      expect(await second.get('k')).toBe(0);
    },
  );

  it('set and delete replace concurrent values', async () => {
    const numbers = circlet.bucket<number>(await bucketWith({ reconcile }));
    for (const key of ['set', 'deleted']) await putConcurrently(numbers.name, key, [7, 8, 9]);
    await numbers.set('set', 1);
    await numbers.delete('deleted');
    expect(await numbers.getMany(['set', 'deleted'])).toEqual(new Map([['set', 1]]));
  });

  it('50 overlapping updates through two handles of one client lose nothing', async () => {
    const name = await bucketWith({ reconcile });
    const results = await Promise.all(
      range(50).map(() => circlet.bucket<number>(name).update('k', (n = 0) => n + 1)),
    );
    expect(results).toEqual(range(50).map((n) => n + 1));
    expect(await circlet.bucket(name).get('k')).toBe(50);
  });
});

describe('writes of one client', () => {
  it('overlapping set, setMany, update and delete calls apply in the order of the calls', async () => {
    const lists = circlet.bucket<number[]>(newBucket());
    await Promise.all([
      lists.set('k', [1]),
      lists.delete('k'),
      lists.setMany([
        ['other', [0]],
        ['k', [2]],
      ]),
      lists.update('k', (list = []) => [...list, 3]),
    ]);
    expect(await lists.get('k')).toEqual([2, 3]);
  });

  it('an update that throws writes nothing, passes its error on and does not block the key', async () => {
    const numbers = circlet.bucket<number>(newBucket());
    const failed = numbers.update('k', () => Promise.reject(new RangeError('mine')));
    const next = numbers.update('k', (n = 0) => n + 1);
    await expect(failed).rejects.toThrow(RangeError);
    expect(await next).toBe(1);
  });

  it('a write that is aborted while it is queued keeps the later writes in order', async () => {
    const lists = circlet.bucket<string[]>(newBucket());
    const gate = Promise.withResolvers<void>();
    const controller = new AbortController();
    const first = lists.update('k', () => gate.promise.then(() => ['first']));
    const aborted = failureOf(lists.set('k', ['aborted'], { signal: controller.signal }));
    const last = lists.update('k', (list = []) => [...list, 'last']);
    controller.abort();
    expect(await aborted).toMatchObject({ code: 'aborted', outcome: 'none' });
    await lists.set('other', []);
    gate.resolve();
    await first;
    expect(await last).toEqual(['first', 'last']);
  });

  it('set stores the value as it was at the call', async () => {
    const files = circlet.bucket(newBucket(), { format: 'bytes' });
    const bytes = Buffer.from([1, 2]);
    const written = files.set('k', bytes);
    bytes.fill(0);
    await written;
    expect(await files.get('k')).toEqual(Uint8Array.of(1, 2));
  });
});

describe('values that expire', () => {
  it('an expired value reads as missing, and set replaces it without a conflict', async () => {
    const sessions = circlet.bucket(newBucket());
    await sessions.set('k', 'old', { ttlSeconds: 1 });
    await expect.poll(() => sessions.get('k'), { timeout: 10_000 }).toBeUndefined();
    await sessions.set('k', 'new');
    expect(await connect({ url }).bucket(sessions.name).get('k')).toBe('new');
  });

  it('an update with keepTtl does not make a value permanent that expires before the write', async () => {
    const codes = circlet.bucket<number>(newBucket());
    await codes.set('k', 1, { ttlSeconds: 1000 });
    const other = connect({ url }).bucket(codes.name);
    const outlive = async (n = 0) => {
      await other.touch('k', { ttlSeconds: 1 });
      await expect.poll(() => other.has('k')).toBe(false);
      return n + 1;
    };
    await codes.update('k', outlive, { keepTtl: true });
    expect(await codes.getEntry('k')).toMatchObject({ value: 2, ttlSeconds: expect.closeTo(1000, -2) });
  });

  it("a write takes its TTL from the call, then from the handle, then from the bucket's properties", async () => {
    const name = await bucketWith({ ttlSeconds: 1000 });
    const handle = circlet.bucket(name, { ttlSeconds: 2000 });
    await circlet.bucket(name).set('bucket', 1);
    await handle.setMany([['handle', 1]]);
    await handle.update('call', () => 1, { ttlSeconds: 3000 });
    await handle.set('never', 1, { ttlSeconds: 0 });
    const { objects } = await raw.keyPage(name, { values: true });
    const ttls = objects.map(({ key, siblings }) => [key, Math.round((siblings[0]?.ttlSeconds ?? 0) / 1000)]);
    expect(Object.fromEntries(ttls)).toEqual({ bucket: 1, handle: 2, call: 3, never: 0 });
  });
});

describe('concurrent values', () => {
  it('updates of two clients that read the same value are both kept and merged', async () => {
    const name = newBucket();
    const bothHaveRead = Promise.withResolvers<void>();
    let readers = 0;
    const add = (item: number) =>
      connect({ url })
        .bucket<number[]>(name)
        .update('k', async (list = []) => {
          readers++;
          if (readers === 2) bothHaveRead.resolve();
          await bothHaveRead.promise;
          return [...list, item];
        });
    await Promise.all([add(1), add(2)]);
    const lists = circlet.bucket(name, { merge: union });
    expect(await lists.get('k')).toEqual([1, 2]);
    await lists.update('k', (list = []) => [...list, 3]);
    expect(await circlet.bucket(name).get('k')).toEqual([1, 2, 3]);
  });

  it('without merge, get and update throw an error that carries the values but does not print them', async () => {
    const notes = circlet.bucket<string>(newBucket());
    await putConcurrently(notes.name, 'private-key', ['private-a', 'private-b']);
    const error = (await failureOf(notes.get('private-key'))) as ConflictError<string>;
    expect(error).toBeInstanceOf(ConflictError);
    expect(error.values.toSorted()).toEqual(['private-a', 'private-b']);
    expect(error).toMatchObject({ code: 'conflict', key: 'private-key', deleted: false });
    expect(error.message).toMatch(/2 concurrent values.*merge.*set\(\).*reconcile=lww/);
    expect(error.traceId).toMatch(/^[0-9a-f]{32}$/);
    expect(inspect(error) + JSON.stringify(error)).not.toContain('private-');
    expect(await failureOf(notes.update('private-key', () => ''))).toMatchObject({
      code: 'conflict',
      outcome: 'none',
    });
  });

  it('a delete that is concurrent with a write is a conflict, which merge can decide either way', async () => {
    const name = newBucket();
    const { context } = await raw.put(name, 'k', '1');
    await raw.delete(name, 'k', { context });
    await raw.put(name, 'k', '2', { context });
    expect(await failureOf(circlet.bucket(name).get('k'))).toMatchObject({ values: [2], deleted: true });
    expect(await circlet.bucket(name, { merge: ([first]) => first }).get('k')).toBe(2);
    const deleteWins = circlet.bucket(name, {
      merge: ([first], { deleted }) => (deleted ? undefined : first),
    });
    expect(await deleteWins.get('k')).toBeUndefined();
    expect(await deleteWins.has('k')).toBe(false);
    expect(await all(deleteWins.entries())).toEqual([]);
    expect(await circlet.bucket(name).has('k')).toBe(true);
  });

  it('siblings with equal bytes are one value without merge, which lasts until the last of them expires', async () => {
    const name = newBucket();
    for (const ttlSeconds of [1000, 3000, 2000]) await raw.put(name, 'k', '5', { ttlSeconds });
    const numbers = circlet.bucket<number>(name);
    expect(await numbers.getEntry('k')).toMatchObject({ value: 5, ttlSeconds: expect.closeTo(3000, -2) });
    expect(await circlet.bucket<number>(name, { merge: (values) => values.length }).get('k')).toBe(3);
    expect(await numbers.update('k', (n = 0) => n + 1)).toBe(6);
    expect((await raw.get(name, 'k')).siblings).toHaveLength(1);
  });

  it('merge gets the values oldest first', async () => {
    const name = newBucket();
    for (const n of range(6)) {
      await raw.put(name, 'k', `${n}`, { idempotencyKey: `write-${n}` });
      const writtenMs = Date.now();
      await expect.poll(Date.now, { interval: 1 }).toBeGreaterThan(writtenMs + 1);
    }
    expect(await circlet.bucket(name, { merge: (values) => values }).get('k')).toEqual(range(6));
  });

  it('a merge that returns nothing is an error, so that update does not start from an empty value', async () => {
    const numbers = circlet.bucket<number>(newBucket(), { merge: () => undefined });
    await putConcurrently(numbers.name, 'k', [1, 2]);
    expect((await failureOf(numbers.update('k', () => 0))).message).toContain('returned undefined');
    expect((await raw.get(numbers.name, 'k')).siblings).toHaveLength(2);
  });

  it('a conflict error reports that the reconciler of the bucket failed', async () => {
    const name = await bucketWith({ reconcile: 'max-number' });
    await putConcurrently(name, 'k', ['a', 'b']);
    const error = await failureOf(circlet.bucket(name).get('k'));
    expect(error.problem?.reason).toBe('reconciler_failed');
    expect(error.message).toContain(error.problem?.detail);
  });

  it('a reconciler merges before the client sees the values', async () => {
    const name = await bucketWith({ reconcile: 'max-number' });
    await putConcurrently(name, 'k', [3, 9, 4]);
    expect(await circlet.bucket(name).get('k')).toBe(9);
  });

  it.each([
    [[600, 6_000], 6_000],
    [[6_000, 600], 6_000],
    [[600, 0], undefined],
  ])('siblings with the TTLs %j have the TTL %s once a reconciler merges them', async (ttls, expected) => {
    const name = await bucketWith({ reconcile: 'max-number', ttlSeconds: 60 });
    const numbers = circlet.bucket<number>(name);
    for (const ttlSeconds of ttls) await raw.put(name, 'k', `${ttlSeconds}`, { ttlSeconds });
    const read = [await numbers.getEntry('k'), ...(await all(numbers.entries()))];
    await numbers.update('k', (n = 0) => n + 1);
    for (const entry of [...read, await numbers.getEntry('k')]) {
      expect(entry?.ttlSeconds).toEqual(expected && expect.closeTo(expected, -3));
      expect(entry?.expiresAt === undefined).toBe(expected === undefined);
    }
  });

  it('an update of a reconciled value keeps long ids, and the metadata of the newest sibling', async () => {
    const name = await bucketWith({ reconcile: 'json-union' });
    await raw.put(name, 'k', '[1234567890123456781]', { meta: { by: 'ada' } });
    await expect.poll(() => Date.now()).toBeGreaterThan(Date.now());
    await raw.put(name, 'k', '[1234567890123456782]', { meta: { by: 'bob' } });
    await circlet.bucket<unknown[]>(name).update('k', (ids = []) => [...ids, 3]);
    const [stored] = (await raw.get(name, 'k')).siblings;
    expect(new TextDecoder().decode(stored?.value)).toBe('[1234567890123456781,1234567890123456782,3]');
    expect(stored?.meta).toEqual({ by: 'bob' });
  });
});

describe('formats', () => {
  it('JSON, text and bytes come back unchanged, in single calls and in batches', async () => {
    const cases = [
      ...[{ city: 'Zürich 🏔' }, null, false, 0, '', '\ud800'].map((value) => ['json', value] as const),
      ...['', '\ufeffZürich\r\n'].map((value) => ['text', value] as const),
      ...[0, 20_000].map((length) => ['bytes', Uint8Array.from(range(length))] as const),
    ];
    for (const [format, value] of cases) {
      const bucket = circlet.bucket(newBucket(), { format });
      await bucket.set('single', value);
      await bucket.setMany([['batch', value]]);
      expect(await bucket.get('batch')).toStrictEqual(value);
      expect((await bucket.getMany(['single'])).get('single')).toStrictEqual(value);
    }
  });

  const circular: Record<string, unknown> = {};
  circular['private-name'] = circular;
  it.each([
    ['json', undefined, 'use delete()'],
    ['json', () => 1, 'function'],
    ['json', [Number.NaN], 'NaN'],
    ['json', { tags: new Set([1]) }, 'Set'],
    ['json', Promise.resolve(1), 'Promise'],
    ['json', Uint8Array.of(1), 'Uint8Array'],
    ['json', circular, 'circular'],
    ['text', 1, 'not a string'],
    ['text', '\ud800', 'lone surrogate'],
    ['bytes', 'text', 'not a Uint8Array'],
  ] as const)('the format %s refuses %o and names the cause', async (format, value, cause) => {
    const bucket = circlet.bucket(newBucket(), { format });
    const error = await failureOf(bucket.set('k', value));
    expect(error).toMatchObject({ code: 'invalid_value', outcome: 'none' });
    expect(error.message).toContain(cause);
    expect(inspect(error)).not.toContain('private-');
    expect(await bucket.get('k')).toBeUndefined();
  });

  it('an update that returns nothing is an error and keeps the value', async () => {
    const bucket = circlet.bucket(newBucket());
    await bucket.set('k', 1);
    expect((await failureOf(bucket.update('k', () => undefined))).code).toBe('invalid_value');
    expect(await bucket.get('k')).toBe(1);
  });

  it.each([
    ['json', 'private-text', 'is not JSON'],
    ['text', Uint8Array.of(0xff), 'is not UTF-8 text'],
  ] as const)(
    'a stored value that is not %s is an error, and set replaces it',
    async (format, stored, cause) => {
      const bucket = circlet.bucket<string>(newBucket(), { format });
      await raw.put(bucket.name, 'k', stored);
      const error = await failureOf(bucket.get('k'));
      expect(error).toBeInstanceOf(ValueError);
      expect(error.message).toContain(`bucket "${bucket.name}" ${cause}`);
      expect(inspect(error)).not.toContain('private-');
      await bucket.set('k', 'repaired');
      expect(await bucket.get('k')).toBe('repaired');
    },
  );

  it('a schema types the bucket, and checks and converts what is read and written', async () => {
    const schema = z.object({ at: z.coerce.date(), count: z.int().min(0) });
    const events = circlet.bucket(newBucket(), { schema });
    expectTypeOf(await events.get('k')).toEqualTypeOf<{ at: Date; count: number } | undefined>();
    await raw.put(events.name, 'k', '{"at": 0, "count": "private-text"}');
    const stored = (await failureOf(events.get('k'))) as ValueError;
    expect(stored.message).toContain(`bucket "${events.name}" does not match the schema at "count"`);
    expect(stored.issues).toHaveLength(1);
    await events.set('k', { at: new Date(5), count: 1 });
    const bad = { at: new Date(6), count: -1 };
    for (const write of [
      events.set('k', bad),
      events.update('k', () => bad),
      events.setMany([['k', bad]]),
    ].map(failureOf))
      expect(await write).toMatchObject({ code: 'invalid_value', outcome: 'none' });
    expect(await events.get('k')).toEqual({ at: new Date(5), count: 1 });
  });
});

describe.each([
  ['node:http', undefined],
  ['fetch', fetch],
])('keys over %s', (_name, fetch) => {
  const client = connect({ url, fetch });

  it('keys with characters that URLs treat specially stay distinct', async () => {
    const bucket = client.bucket<string>(`a/../${newBucket()} %`);
    const keys = [
      ' ',
      '#',
      '%',
      '%2E%2E',
      '%2F',
      '...',
      '../x',
      '/',
      '?a=b',
      '\\',
      '__proto__',
      'a b',
      'a+b',
      'a/b',
      'e\u0301',
      'é',
      '🏔',
    ];
    for (const key of keys) await bucket.set(key, key);
    expect([...(await bucket.getMany(keys)).values()]).toEqual(keys);
    expect(await all(bucket.keys())).toEqual(keys);
    expect(await all(bucket.keys({ prefix: 'a ' }))).toEqual(['a b']);
    expect(await all(bucket.keys({ prefix: 'a+' }))).toEqual(['a+b']);
  });

  it.each([
    ['', 'is empty'],
    ['.', 'cannot carry'],
    ['..', 'cannot carry'],
    ['a\ud800', 'lone surrogate'],
    ['a\0', 'NUL'],
    ['é'.repeat(513), '1026 bytes'],
    [undefined as never, 'must be a string'],
  ])('invalid key %# is refused before anything is sent', async (key, cause) => {
    const proxy = await proxyTo(url);
    const bucket = connect({ url: proxy.url, fetch }).bucket('b');
    expect((await failureOf(bucket.get(key))).message).toContain(cause);
    for (const write of [bucket.set(key, 1), bucket.delete(key), bucket.setMany([[key, 1]])].map(failureOf))
      expect(await write).toMatchObject({ code: 'invalid_key', outcome: 'none' });
    expect(proxy.seen).toEqual([]);
  });
});

describe('calls for many keys', () => {
  it('1,100 keys are written, listed, read and deleted in requests of up to 256', async () => {
    const proxy = await proxyTo(url);
    const bucket = connect({ url: proxy.url }).bucket<number>(newBucket());
    const entries = new Map(range(1100).map((i) => [`k${1000 + i}`, i]));
    await bucket.setMany(entries);
    expect(proxy.seen).toHaveLength(10);
    expect(await all(bucket.keys())).toEqual([...entries.keys()]);
    expect(await bucket.getMany([...entries.keys(), 'missing'])).toEqual(entries);
    await bucket.deleteMany([...entries.keys()].slice(1));
    expect(await all(bucket.keys())).toEqual(['k1000']);
  });

  it('getMany merges siblings that are too large for a batch result', async () => {
    const texts = circlet.bucket<string>(newBucket(), { merge: (values) => `${values.length} values` });
    await putConcurrently(
      texts.name,
      'k',
      range(4).map((i) => `${i}`.padEnd(400_000)),
    );
    expect(await texts.getMany(['k'])).toEqual(new Map([['k', '4 values']]));
  });

  it('a failed key has its own error, and the other keys succeed', async () => {
    const bucket = circlet.bucket<string>(await bucketWith({ valueBytes: 10 }));
    const written = (await failureOf(
      bucket.setMany([
        ['small', 'a'],
        ['large', 'a'.repeat(20)],
      ]),
    )) as BatchError;
    expect(written).toBeInstanceOf(BatchError);
    expect(written.outcome).toBe('unknown');
    expect([...written.errors]).toMatchObject([['large', { code: 'value_too_large', outcome: 'none' }]]);
    await putConcurrently(bucket.name, 'conflict', ['a', 'b']);
    const read = (await failureOf(bucket.getMany(['small', 'large', 'conflict']))) as BatchError;
    expect([...read.errors]).toMatchObject([['conflict', { code: 'conflict' }]]);
    expect(read.values).toEqual(new Map([['small', 'a']]));
  });

  it('a string in place of a list of keys is refused', async () => {
    const error = await failureOf(circlet.bucket(newBucket()).deleteMany('abc'));
    expect(error).toMatchObject({ code: 'invalid_parameter', outcome: 'none' });
  });
});

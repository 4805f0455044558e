import { Prng } from '@circlet/shared/prng.ts';
import { furtherSeeds, seeds } from '@circlet/shared/testing/cases.ts';
import type { Circlet } from 'circlet/client';
import { expect } from 'vitest';
import type { Stage } from './scenarios.ts';
import { ANY_TWO, drawCase, type Items, textOf, valueOf } from './transaction-model.ts';

const LABELS = { contentType: 'application/ld+json', meta: { by: 'ada' } };
const NO_LABELS = { contentType: 'application/json', meta: {} };
const BUCKET_TTL = 7000;

/** Compares what a client's transactions leave with the model, in a bucket without a TTL and in one with a TTL. */
export async function expectModel({ call, direct, bucket, proxy }: Stage): Promise<void> {
  const expiring = `${bucket} expiring`;
  await direct.raw.setBucket(expiring, { ttlSeconds: BUCKET_TTL });
  for (const seed of [...seeds(200), ...furtherSeeds(50)]) {
    const random = new Prng(seed);
    const [hasTtl, isTransact, mayFail] = [random.next() < 0.5, random.next() < 0.5, random.next() < 0.25];
    const { before, steps, items, refusals } = drawCase(random, hasTtl ? BUCKET_TTL : 0, isTransact, mayFail);
    const name = hasTtl ? expiring : bucket;
    await store(direct, name, before);
    const commits = () => proxy.seen.filter(({ path }) => path === '/v1/transaction').length;
    const earlier = commits();
    const code = await call(isTransact ? 'transact' : 'commit', { bucket: name, steps }).then(
      () => 'none',
      (error: { code?: string; message: string }) => error.code ?? error.message,
    );
    const story = `seed ${seed}: ${JSON.stringify({ hasTtl, isTransact, before, steps })}`;
    expect(refusals.length === 0 ? ['none'] : refusals, story).toContain(code);
    if (code === 'invalid_parameter') expect(commits(), story).toBe(earlier);
    const found = await load(direct, name, Object.keys(before));
    expect(found, story).toEqual(shown(code === 'none' ? items : before));
  }
}

async function store({ raw }: Circlet, bucket: string, items: Items): Promise<void> {
  const operations = Object.entries(items).map(([key, item]) =>
    item === undefined
      ? { op: 'delete', bucket, key }
      : { op: 'put', bucket, key, value: item.value, ttlSeconds: item.ttl, ...LABELS },
  );
  await post(raw, 'transaction', { operations });
}

async function load({ raw }: Circlet, bucket: string, keys: readonly string[]): Promise<object> {
  const { results } = JSON.parse(await post(raw, 'snapshot', { keys: keys.map((key) => ({ bucket, key })) }));
  const found = keys.map((key, at) => {
    const { valueBase64, ttlSeconds = 0, contentType, meta = {} } = results[at];
    const ttl = Math.ceil(ttlSeconds / 1000) * 1000;
    return [key, valueBase64 && { value: valueOf(atob(valueBase64)), ttl, contentType, meta }];
  });
  return Object.fromEntries(found);
}

const matcherOf = (_: string, value: unknown): unknown =>
  value === ANY_TWO ? expect.toBeOneOf([2, '#2.0']) : value;

function shown(items: Items): object {
  const all = Object.entries(items).map(([key, item]) => [
    key,
    item && {
      value: JSON.parse(JSON.stringify(item.value), matcherOf),
      ttl: item.ttl,
      ...(item.hasLabels ? LABELS : NO_LABELS),
    },
  ]);
  return Object.fromEntries(all);
}

async function post(raw: Circlet['raw'], route: string, body: object): Promise<string> {
  const headers = { 'content-type': 'application/json' };
  const response = await raw.request({ method: 'POST', path: `/v1/${route}`, headers, body: textOf(body) });
  return new TextDecoder().decode(response.body);
}

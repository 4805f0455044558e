// Bucket properties are stored in a replicated system key, so coordinators can disagree about them (rule 23).
// These scenarios show that stale or changed properties never lose a write, fake a "not found" or change an
// expiry.

import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it, vi } from 'vitest';
import { SimulatedHttp } from '../simulated-http.ts';
import { Story } from '../story.ts';

const PATH = '/v1/kv/b/k';
const JSON_BODY = { 'content-type': 'application/json' };
const BUCKETS = fullKey(Buffer.from('\0circlet'), Buffer.from('buckets'));
const CLIENTS_KEY = fullKey(Buffer.from('b'), Buffer.from('k'));
const REAPED_MS = 800_000;

type Headers = Readonly<Record<string, string>>;

/**
 * Starts a cluster behind the HTTP API, which is the layer that applies bucket properties. A, B and C are the
 * owners of `key`.
 */
function cluster(seed: number, key = CLIENTS_KEY) {
  const repair = { everyMs: 1_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const story = new Story({ seed, storage: 5, repair, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  const { world } = story;
  const [p, q] = [new SimulatedHttp(story, 'p'), new SimulatedHttp(story, 'q')];
  const { owners, fallbacks } = story.preferences(key);
  const [A = '', B = '', C = ''] = owners;
  const set = async (app: SimulatedHttp, properties: unknown) => {
    const body = JSON.stringify(properties);
    const { status } = await app.request('/v1/buckets/b', { method: 'PUT', headers: JSON_BODY, body });
    return status;
  };
  /** Sets the bucket's properties and waits until every coordinator applies them. */
  const applyProperties = async (properties: unknown) => {
    expect(await set(p, properties)).toBe(200);
    world.run(5_000);
  };
  const put = (app: SimulatedHttp, body: string, headers: Headers = {}, query = '') =>
    app.request(PATH + query, { method: 'PUT', body, headers });
  /**
   * Writes two siblings and deletes only the first. Under last-write-wins the tombstone also hides the
   * second.
   */
  const deleteOneOfTwo = async () => {
    const mine = await put(p, 'mine', { 'idempotency-key': '1' });
    world.run(100);
    await put(q, 'theirs', { 'idempotency-key': '2' });
    world.run(100);
    expect((await p.request(PATH, { method: 'DELETE', headers: contextOf(mine) })).status).toBe(204);
    world.run(1_000);
  };
  return {
    story,
    world,
    p,
    q,
    A,
    B,
    C,
    fallbacks,
    set,
    applyProperties,
    put,
    deleteOneOfTwo,
  };
}

const contextOf = (response: Response) => ({
  'circlet-context': response.headers.get('circlet-context') ?? '',
});

// @rule 23
describe('reading and changing bucket properties (rule 23)', () => {
  // A and a hint for B still say last-write-wins, while B and C have returned to siblings. If q trusted A and
  // the hint, its second blind put would replace the first.
  it('a coordinator that reads last-write-wins from only one owner and an old hint lets no put replace another', async () => {
    const { world, p, q, A, B, C, fallbacks, set, put } = cluster(1, BUCKETS);
    world.crash(B);
    world.run(3_000);
    expect(await set(p, { reconcile: 'lww' })).toBe(200);
    world.run(1_000);
    world.partition(['q', A, ...fallbacks], ['p', B, C]);
    world.restart(B);
    world.run(7_000);
    expect(await set(p, { reconcile: 'siblings' })).toBe(200);
    for (let i = 0; i < 50; i++) {
      await q.request(PATH);
      world.run(3_000);
    }
    for (const value of ['one', 'two']) expect((await put(q, value)).status).toBe(204);
    world.heal();
    world.run(30_000);
    expect((await p.request(`${PATH}?r=all`)).status).toBe(300);
  });

  it('a coordinator that reaches only one owner refuses to change bucket properties, since it may have missed a change', async () => {
    const { world, p, q, A, B, C, fallbacks, set } = cluster(2, BUCKETS);
    expect(await set(p, { ttlSeconds: 1 })).toBe(200);
    world.run(2_000);
    world.partition(['q', A, ...fallbacks], ['p', B, C]);
    world.run(5_000);
    for (const ttlSeconds of [2, 3]) expect(await set(p, { ttlSeconds })).toBe(200);
    world.run(60_000);
    expect(await set(q, { ttlSeconds: 100 })).toBe(503);
    world.heal();
    world.run(30_000);
    const response = await p.request('/v1/buckets/b');
    expect(JSON.parse(await response.text())).toMatchObject({ properties: { ttlSeconds: 3 } });
  });
});

// @rule 23
it('a last-write-wins put outranks every attempt at a retried write, also one that a fast clock has stamped', async () => {
  const { story, world, p, q, fallbacks, applyProperties, put } = cluster(9);
  const { owners, lead: B } = story.preferences(CLIENTS_KEY);
  const [A = '', C = ''] = owners.filter((owner) => owner !== B);
  await applyProperties({ reconcile: 'lww' });
  const retried = { 'idempotency-key': '1' };
  world.partition(['p', A], [B, C, ...fallbacks]);
  world.run(3_000);
  expect((await put(p, 'retried', retried, '?w=1')).status).toBe(204);
  world.partition('q', A);
  const aheadMs = story.wallMs + 400;
  const clock = vi.spyOn(story, 'wallMs', 'get').mockReturnValue(aheadMs);
  expect((await put(q, 'retried', retried)).status).toBe(204);
  clock.mockRestore();
  world.heal();
  expect((await put(q, 'later', { 'idempotency-key': '2' }, '?r=all&w=all')).status).toBe(204);
  const times = story.stateAt(B, 'rows', CLIENTS_KEY)?.siblings.map(({ writtenAtMs }) => writtenAtMs) ?? [];
  expect(Math.max(...times)).toBe(aheadMs + 1);
});

describe('a last-write-wins key whose last write was a delete', () => {
  // @rule 7
  it('one owner with a winning tombstone is not enough for a 404', async () => {
    const { world, p, q, A, B, C, fallbacks, applyProperties, put, deleteOneOfTwo } = cluster(3);
    await applyProperties({ reconcile: 'lww' });
    await deleteOneOfTwo();
    expect((await q.request(PATH)).status).toBe(404);
    world.partition(['p', A, ...fallbacks], ['q', B, C]);
    world.run(4_000);
    expect((await put(q, 'new', {}, '?sloppy=false')).status).toBe(204);
    expect((await p.request(PATH)).status).toBeGreaterThanOrEqual(503);
    world.heal();
    world.run(30_000);
    expect(await (await q.request(`${PATH}?r=all`)).text()).toBe('new');
  });

  // @rule 7
  it('one owner and an old hint with a winning tombstone are not enough for a 404 with r=2', async () => {
    const { world, p, q, A, B, C, fallbacks, applyProperties, put, deleteOneOfTwo } = cluster(4);
    await applyProperties({ reconcile: 'lww' });
    world.crash(B);
    world.run(3_000);
    await deleteOneOfTwo();
    world.partition(['p', A, ...fallbacks], ['q', B, C]);
    world.restart(B);
    world.run(7_000);
    expect((await put(q, 'new', {}, '?sloppy=false')).status).toBe(204);
    expect((await p.request(`${PATH}?r=2`)).status).toBeGreaterThanOrEqual(503);
  });

  it('a key whose tombstone hides a live sibling can be created with an Idempotency-Key', async () => {
    const { p, applyProperties, put, deleteOneOfTwo } = cluster(5);
    await applyProperties({ reconcile: 'lww' });
    await deleteOneOfTwo();
    expect((await p.request(PATH)).status).toBe(404);
    const created = await put(p, 'anew', { 'idempotency-key': '3' });
    expect(created.status).toBe(204);
    expect(await (await p.request(PATH)).text()).toBe('anew');
  });
});

// @rule 23
describe('retries of a write whose TTL comes from the bucket', () => {
  const repeated = { 'idempotency-key': '1' };

  // @rule 21
  it("a retry does not make a value permanent after the bucket's TTL was removed", async () => {
    const { world, p, q, applyProperties, put } = cluster(6);
    await applyProperties({ ttlSeconds: 60 });
    expect((await put(p, 'v', repeated, '?w=all')).status).toBe(204);
    await applyProperties({});
    expect((await put(q, 'v', repeated, '?w=all')).status).toBe(204);
    world.run(600_000);
    expect((await p.request(PATH)).status).toBe(404);
  });

  // @rule 21
  it("a retry does not expire a value early after the bucket's TTL was shortened", async () => {
    const { world, p, q, applyProperties, put } = cluster(7);
    await applyProperties({ ttlSeconds: 3_600 });
    expect((await put(p, 'v', repeated, '?w=all')).status).toBe(204);
    world.run(60_000);
    await applyProperties({ ttlSeconds: 30 });
    expect((await put(q, 'v', repeated, '?w=all')).status).toBe(204);
    expect((await p.request(PATH)).status).toBe(200);
  });

  it("a retry through a coordinator that cannot read the bucket's properties leaves the expiry unchanged", async () => {
    const { world, p, q, A, B, C, applyProperties, put } = cluster(8, BUCKETS);
    await applyProperties({ ttlSeconds: 60 });
    expect((await put(p, 'v', repeated, '?w=all')).status).toBe(204);
    world.partition('q', [A, B, C]);
    world.run(6_000);
    expect((await put(q, 'v', repeated)).status).toBe(204);
    world.heal();
    world.run(600_000);
    expect((await p.request(PATH)).status).toBe(404);
  });
});

// @rule 23
it('a read with a context that covers only some siblings succeeds after reap rounds, as one with a full context does', async () => {
  const { world, p, put } = cluster(9);
  for (const c of 'abc') expect((await put(p, c.repeat(400_000), {}, '?w=all')).status).toBe(204);
  const body = JSON.stringify({ operations: [{ op: 'get', bucket: 'b', key: 'k' }] });
  const batch = await p.request('/v1/batch', { method: 'POST', headers: JSON_BODY, body });
  const [some] = (
    JSON.parse(await batch.text()) as { results: { siblingsOmitted: number; context: string }[] }
  ).results;
  expect(some?.siblingsOmitted).toBe(1);
  const all = contextOf(await p.request(PATH));
  // After a restart a lead mints under a new actor, so the reap rounds can prune the old one.
  for (const node of world.storage) {
    world.restart(node);
    world.run(5_000);
  }
  expect((await put(p, 'one', all, '?w=all')).status).toBe(204);
  world.run(REAPED_MS);
  for (const headers of [all, { 'circlet-context': some?.context ?? '' }])
    expect((await p.request(PATH, { headers })).status).toBe(200);
});

// @rule 42
it.each(['all owners', 'one owner'])(
  'the predecessor of a retryable last-write-wins put that reaches %s expires with it',
  async (reach) => {
    const { world, p, B, C, applyProperties, put } = cluster(10);
    await applyProperties({ reconcile: 'lww' });
    await put(p, 'lasting', { 'idempotency-key': '1' }, '?w=all');
    if (reach === 'one owner') world.partition('p', [B, C]);
    world.run(6_000);
    const headers = { 'idempotency-key': '2', 'circlet-ttl': '30' };
    expect((await put(p, 'brief', headers, '?replace=1')).status).toBe(204);
    world.heal();
    world.run(31_000);
    await applyProperties({});
    expect((await p.request(`${PATH}?r=all`)).status).toBe(404);
  },
);

// @rule 42
it('a retryable last-write-wins put leaves no predecessor while all nodes are up', async () => {
  const { story, p, A, applyProperties, put } = cluster(10);
  await applyProperties({ reconcile: 'lww' });
  for (const value of ['a', 'b', 'c']) await put(p, value, { 'idempotency-key': value });
  story.world.run(20);
  expect(story.stateAt(A, 'rows', CLIENTS_KEY)?.siblings).toHaveLength(1);
});

// @rule 23
it('a put gets the TTL that its bucket was just given through another coordinator', async () => {
  const { p, q, set, put } = cluster(10);
  await q.request(PATH);
  expect(await set(p, { ttlSeconds: 60 })).toBe(200);
  await put(q, 'v');
  expect((await p.request(PATH)).headers.get('circlet-ttl')).toBe('60');
});

// @rule 42
it.each(['one owner', 'fallbacks'])(
  'a retry of a last-write-wins put that is hidden on %s does not let an older put beat the last one',
  async (place) => {
    const { world, p, q, A, B, C, fallbacks, applyProperties, put } = cluster(13);
    await applyProperties({ reconcile: 'lww' });
    for (const app of [p, q]) await app.request(PATH);
    // A read that finds no value on the owners asks the hint holders, which would reveal the first attempt.
    for (const to of fallbacks) world.tap({ from: 'q', to, kind: 'read' }, 'drop');
    if (place === 'fallbacks') world.partition(['p', ...fallbacks], [A, B, C]);
    else world.partition(['p', A, ...fallbacks], ['q', B, C]);
    world.run(3_000);
    const first = await put(p, 'retried', { 'idempotency-key': 'retried' });
    expect((await put(p, 'older', contextOf(first))).status).toBe(204);
    world.run(2_000);
    for (const value of ['last', 'retried']) {
      expect((await put(q, value, { 'idempotency-key': value })).status).toBe(204);
      world.run(500);
    }
    world.heal();
    world.run(30_000);
    expect(await (await q.request(`${PATH}?r=all`)).text()).toMatch(/^(last|retried)$/);
  },
);

// @rule 42
it('two last-write-wins puts that are retried on each other’s replica do not replace each other', async () => {
  const { world, p, q, A, B, C, fallbacks, applyProperties, put } = cluster(11);
  await applyProperties({ reconcile: 'lww' });
  const copies = world.tap({ kind: ['merge', 'rowsResponse'] }, 'drop');
  for (const [ofP, ofQ] of [
    [A, B],
    [B, A],
  ] as const) {
    world.heal();
    world.run(3_000);
    for (const app of [p, q]) await app.request('/v1/kv/b/other');
    world.partition('p', [ofQ, C, ...fallbacks]);
    world.partition('q', [ofP, C, ...fallbacks]);
    world.run(2_800);
    expect((await put(p, 'X', { 'idempotency-key': 'X' }, '?w=1&timeout=800')).status).toBe(204);
    expect((await put(q, 'Y', { 'idempotency-key': 'Y' }, '?w=1&timeout=800')).status).toBe(204);
  }
  world.heal();
  copies.stop();
  world.run(10_000);
  expect((await p.request(`${PATH}?r=all`)).status).toBe(200);
});

// @rule 21
it('the ETag of a put over an expired value matches the key, before and after a sweep', async () => {
  const { world, p, put } = cluster(12);
  await put(p, 'brief', { 'circlet-ttl': '1' });
  world.run(2_000);
  const etag = (await put(p, 'lasting')).headers.get('etag') ?? '';
  for (let i = 0; i < 2; i++) {
    expect((await p.request(PATH, { headers: { 'if-none-match': etag } })).status).toBe(304);
    world.run(90_000);
  }
  const context = (await p.request(PATH)).headers.get('circlet-context') ?? '';
  expect((await put(p, 'next', { 'circlet-context': context, 'if-match': etag })).status).toBe(204);
});

// @rule 23
it('simultaneous patches of different properties through two coordinators both hold', async () => {
  const { p, q, applyProperties } = cluster(13);
  await applyProperties({ r: 1, w: 1 });
  const patch = async (app: SimulatedHttp, changes: object): Promise<unknown> =>
    await (
      await app.request('/v1/buckets/b', {
        method: 'PATCH',
        headers: JSON_BODY,
        body: JSON.stringify(changes),
      })
    ).json();
  const both = await Promise.all([patch(p, { ttlSeconds: 60 }), patch(q, { r: null, sloppy: false })]);
  expect(both).toMatchObject([{ version: 2 }, { version: 2 }]);
  expect(await patch(p, { pw: 1 })).toHaveProperty('properties', {
    w: 1,
    ttlSeconds: 60,
    sloppy: false,
    pw: 1,
  });
});

// @rule 23
describe('a put through a coordinator that has not read the bucket properties', () => {
  it('a put waits for slow owners of the properties, and gets the TTL of its bucket', async () => {
    const { world, p, q, applyProperties, put } = cluster(14);
    await applyProperties({ ttlSeconds: 60 });
    const replies = world.tap({ to: 'q', kind: 'readReply' }, 'hold');
    const slowUntilMs = world.nowMs + 900;
    const written = put(q, 'v');
    while (world.nowMs < slowUntilMs) await p.request('/v1/kv/b/other');
    replies.release();
    expect((await written).headers.get('circlet-warning')).toBeNull();
    expect((await p.request(PATH)).headers.get('circlet-ttl')).toBe('60');
  });

  const WRITES = [
    ['PUT', PATH, '1'],
    ['PUT', '/v1/atomic/b/k', '1'],
    ['PATCH', '/v1/atomic/b/k', '{"operations":[{"op":"increment","path":[]}]}'],
  ];

  // @rule 44
  it.each(WRITES)(
    'a %s of %s fails and writes nothing while the owners of the properties are silent',
    async (method, path, body) => {
      const { world, p, q, applyProperties } = cluster(15);
      await applyProperties({ ttlSeconds: 60 });
      world.tap({ to: 'q', kind: 'readReply' }, 'drop');
      const beganMs = world.nowMs;
      const response = await q.request(`${path}?timeout=1000`, { method, body, headers: JSON_BODY });
      expect(await response.json()).toMatchObject({ status: 503, outcome: 'none' });
      expect(world.nowMs - beganMs).toBeLessThan(1_100);
      expect((await p.request(path)).status).toBe(404);
    },
  );

  // @rule 44
  it('writes have a warning once the owners of the properties are down, and only the first one waits', async () => {
    const story = new Story({ seed: 15, storage: 9 });
    const { world } = story;
    const q = new SimulatedHttp(story, 'q');
    const down = story.preferences(BUCKETS).owners;
    const isServed = (key: Uint8Array) => !story.preferences(key).owners.some((name) => down.includes(name));
    const name =
      Array.from({ length: 999 }, (_, i) => `k${i}`).find((key) =>
        [fullKey, atomicKey].every((keyOf) => isServed(keyOf(Buffer.from('b'), Buffer.from(key)))),
      ) ?? '';
    for (const node of down) world.crash(node);
    world.run(1_200);
    await q.request(`/v1/kv/b/${name}`);
    const beganMs = world.nowMs;
    for (const [method = '', path = '', body = ''] of WRITES) {
      const { headers } = await q.request(path.replace(/k$/, name), {
        method,
        body,
        headers: JSON_BODY,
      });
      expect(headers.get('circlet-warning')).toMatch(/^bucket_ttl/);
    }
    const operations = [{ op: 'put', bucket: 'b', key: name, valueBase64: '' }];
    const batch = await q.request('/v1/batch', {
      method: 'POST',
      headers: JSON_BODY,
      body: JSON.stringify({ operations }),
    });
    expect(await batch.json()).toMatchObject({
      results: [{ status: 204, warning: expect.stringMatching(/^bucket_ttl/) }],
    });
    expect(world.nowMs - beganMs).toBeLessThan(100);
    const withTtl = await q.request(`/v1/kv/b/${name}`, { method: 'PUT', headers: { 'circlet-ttl': '5' } });
    expect(withTtl.headers.get('circlet-warning')).not.toContain('bucket_ttl');
  });
});

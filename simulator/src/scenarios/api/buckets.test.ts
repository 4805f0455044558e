import { fullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import { SimulatedHttp } from '../simulated-http.ts';
import { Story } from '../story.ts';

const PATH = '/v1/kv/b/k';
const JSON_BODY = { 'content-type': 'application/json' };
const BUCKETS = fullKey(Buffer.from('\0circlet'), Buffer.from('buckets'));
const CLIENTS_KEY = fullKey(Buffer.from('b'), Buffer.from('k'));
const REAPED_MS = 800_000;

type Headers = Readonly<Record<string, string>>;

/** Through HTTP, as it is there that buckets have properties. Nodes are named by their part in keeping `key`. */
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
  /** In force on every coordinator. */
  const say = async (properties: unknown) => {
    expect(await set(p, properties)).toBe(200);
    world.run(5_000);
  };
  const put = (app: SimulatedHttp, body: string, headers: Headers = {}, query = '') =>
    app.request(PATH + query, { method: 'PUT', body, headers });
  /** A delete that wins over a value which its client has not seen. */
  const deletedBesides = async () => {
    const mine = await put(p, 'mine', { 'idempotency-key': '1' });
    world.run(100);
    await put(q, 'theirs', { 'idempotency-key': '2' });
    world.run(100);
    expect((await p.request(PATH, { method: 'DELETE', headers: contextOf(mine) })).status).toBe(204);
    world.run(1_000);
  };
  return { story, world, p, q, A, B, C, fallbacks, set, say, put, deletedBesides };
}

const contextOf = (answer: Response) => ({ 'circlet-context': answer.headers.get('circlet-context') ?? '' });

// @rule 23
describe('what a bucket says (rule 23)', () => {
  it('is believed of a majority of its owners, not of one and an old hint: no put replaces another for what is over', async () => {
    const { world, p, q, A, B, C, fallbacks, set, put } = cluster(1, BUCKETS);
    world.crash(B);
    world.run(3_000);
    expect(await set(p, { reconcile: 'lww' })).toBe(200);
    world.run(1_000);
    world.partition(['q', A, ...fallbacks], ['p', B, C]);
    world.restart(B);
    world.run(5_000);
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

  it('is not changed on the word of one owner, which may not know the last change', async () => {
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
    const answer = await p.request('/v1/buckets/b');
    expect(JSON.parse(await answer.text())).toMatchObject({ properties: { ttlSeconds: 3 } });
  });
});

// @rule 23
describe('where the last write wins, and it was a delete', () => {
  // @rule 7
  it('one owner alone does not say "not found", nor that a key may be created', async () => {
    const { world, p, q, A, B, C, fallbacks, say, put, deletedBesides } = cluster(3);
    await say({ reconcile: 'lww' });
    await deletedBesides();
    expect((await q.request(PATH)).status).toBe(404);
    world.partition(['p', A, ...fallbacks], ['q', B, C]);
    world.run(4_000);
    expect((await put(q, 'new', {}, '?sloppy=false')).status).toBe(204);
    expect((await p.request(PATH)).status).toBeGreaterThanOrEqual(503);
    expect((await put(p, 'first', { 'if-none-match': '*' })).status).toBeGreaterThanOrEqual(503);
    world.heal();
    world.run(30_000);
    expect(await (await q.request(`${PATH}?r=all`)).text()).toBe('new');
  });

  // @rule 7
  it('nor does one owner with an old hint, when r=2 is asked for', async () => {
    const { world, p, q, A, B, C, fallbacks, say, put, deletedBesides } = cluster(4);
    await say({ reconcile: 'lww' });
    world.crash(B);
    world.run(3_000);
    await deletedBesides();
    world.partition(['p', A, ...fallbacks], ['q', B, C]);
    world.restart(B);
    world.run(5_000);
    expect((await put(q, 'new', {}, '?sloppy=false')).status).toBe(204);
    expect((await p.request(`${PATH}?r=2`)).status).toBeGreaterThanOrEqual(503);
  });

  it('the key can be created, also under an Idempotency-Key', async () => {
    const { p, say, put, deletedBesides } = cluster(5);
    await say({ reconcile: 'lww' });
    await deletedBesides();
    expect((await p.request(PATH)).status).toBe(404);
    const created = await put(p, 'anew', { 'if-none-match': '*', 'idempotency-key': '3' });
    expect(created.status).toBe(204);
    expect(await (await p.request(PATH)).text()).toBe('anew');
  });
});

// @rule 23
describe('a repeat of a write that has its TTL from the bucket', () => {
  const repeated = { 'idempotency-key': '1' };

  // @rule 21
  it('does not keep for ever what was to expire, though the bucket says so by now', async () => {
    const { world, p, q, say, put } = cluster(6);
    await say({ ttlSeconds: 60 });
    expect((await put(p, 'v', repeated, '?w=all')).status).toBe(204);
    await say({});
    expect((await put(q, 'v', repeated, '?w=all')).status).toBe(204);
    world.run(600_000);
    expect((await p.request(PATH)).status).toBe(404);
  });

  // @rule 21
  it('does not take away what was to stay longer', async () => {
    const { world, p, q, say, put } = cluster(7);
    await say({ ttlSeconds: 3_600 });
    expect((await put(p, 'v', repeated, '?w=all')).status).toBe(204);
    world.run(60_000);
    await say({ ttlSeconds: 30 });
    expect((await put(q, 'v', repeated, '?w=all')).status).toBe(204);
    expect((await p.request(PATH)).status).toBe(200);
  });

  it('changes nothing either through a coordinator that does not know the bucket yet', async () => {
    const { story, world, p, say, put } = cluster(8);
    await say({ ttlSeconds: 60 });
    expect((await put(p, 'v', repeated, '?w=all')).status).toBe(204);
    const lost = world.tap({ to: 'q', kind: 'readReply' }, 'drop');
    expect((await put(new SimulatedHttp(story, 'q'), 'v', repeated, '?w=all')).status).toBe(204);
    lost.stop();
    world.run(600_000);
    expect((await p.request(PATH)).status).toBe(404);
  });
});

// @rule 23
it('a session that was shown some of the siblings is answered after reap rounds, as one is that has seen them all', async () => {
  const { world, p, put } = cluster(9);
  for (const c of 'abc') expect((await put(p, c.repeat(400_000), {}, '?w=all')).status).toBe(204);
  const body = JSON.stringify({ operations: [{ op: 'get', bucket: 'b', key: 'k' }] });
  const batch = await p.request('/v1/batch', { method: 'POST', headers: JSON_BODY, body });
  const [some] = (
    JSON.parse(await batch.text()) as { results: { siblingsOmitted: number; context: string }[] }
  ).results;
  expect(some?.siblingsOmitted).toBe(1);
  const all = contextOf(await p.request(PATH));
  // Others lead from now on, under other names.
  for (const node of world.storage) {
    world.restart(node);
    world.run(5_000);
  }
  expect((await put(p, 'one', all, '?w=all')).status).toBe(204);
  world.run(REAPED_MS);
  for (const headers of [all, { 'circlet-context': some?.context ?? '' }])
    expect((await p.request(PATH, { headers })).status).toBe(200);
});

// A default read fails where a default write would: it needs R nodes to answer, owners or fallbacks (rule 7).

import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { SimulatedAdmin } from '../simulated-admin.ts';
import { SimulatedHttp } from '../simulated-http.ts';
import { keyNamed, Story } from '../story.ts';

const KEY = '/v1/kv/bucket/key';
const LISTING = '/v1/kv/bucket';

/** Stores a value on all owners, and then cuts p off together with the owner A and so many fallbacks. */
async function cutOff(storage: number, fallbacks: number) {
  const story = new Story({ seed: 1, storage });
  const { world } = story;
  const [p, q] = [new SimulatedHttp(story, 'p'), new SimulatedHttp(story, 'q')];
  await p.request(`${KEY}?w=all`, { method: 'PUT', body: 'old' });
  await p.request('/v1/atomic/bucket/key', { method: 'PUT', body: 'old' });
  const near = [story.A, ...story.fallbacks.slice(0, fallbacks)];
  world.partition(['p', ...near], ['q', ...world.storage.filter((node) => !near.includes(node))]);
  world.run(6_000);
  return { story, p, q };
}

// @rule 7
describe.each([3, 5])('one of %i nodes is cut off, and the others delete a key', (storage) => {
  async function deleted() {
    const { p, q } = await cutOff(storage, 0);
    expect((await q.request(KEY, { method: 'DELETE' })).status).toBe(204);
    return p;
  }

  it('a default get fails as a put does, and r=1 returns the old value', async () => {
    const p = await deleted();
    expect((await p.request(KEY, { method: 'PUT', body: 'new' })).status).toBe(503);
    expect(await (await p.request(KEY)).json()).toMatchObject({ status: 503, ownersDown: true, got: 1 });
    expect(await (await p.request(`${KEY}?r=1`)).text()).toBe('old');
  });

  it('a listing fails, unless it asks for what one replica has', async () => {
    const p = await deleted();
    for (const path of [LISTING, `${LISTING}?r=quorum`, `${LISTING}?values=1`, '/v1/atomic/bucket'])
      expect(await (await p.request(path)).json()).toMatchObject({ status: 503, code: 'incomplete_listing' });
    expect(await (await p.request(`${LISTING}?r=1&values=1`)).json()).toMatchObject({
      objects: [{ key: 'key', valueBase64: btoa('old') }],
      complete: storage === 3,
    });
  });

  it('a listing fails even if the node has none of its keys', async () => {
    const { p, q } = await cutOff(storage, 0);
    await q.request('/v1/kv/new/key', { method: 'PUT', body: 'v' });
    expect((await p.request('/v1/kv/new')).status).toBe(503);
  });
});

// @rule 7
describe('two owners are down, and a fallback answers', () => {
  it('each kind of get returns the value, and says that it is degraded', async () => {
    const { p } = await cutOff(5, 2);
    const response = await p.request(KEY);
    expect([await response.text(), response.headers.get('circlet-degraded')]).toEqual(['old', 'true']);
    const unchanged = await p.request(KEY, { headers: { 'if-none-match': response.headers.get('etag')! } });
    expect([unchanged.status, unchanged.headers.get('circlet-degraded')]).toEqual([304, 'true']);
    const batch = await p.request('/v1/batch', {
      method: 'POST',
      body: JSON.stringify({ operations: [{ op: 'get', bucket: 'bucket', key: 'key' }] }),
    });
    expect(await batch.json()).toMatchObject({ results: [{ status: 200, degraded: true }] });
    const put = await p.request(`${KEY}?replace=1&returnvalue=1`, { method: 'PUT', body: 'new' });
    expect([await put.text(), put.headers.get('circlet-degraded')]).toEqual(['new', 'true']);
  });

  it('a listing has the keys, and says that it is degraded', async () => {
    const { p } = await cutOff(5, 2);
    const response = await p.request(LISTING);
    expect(response.headers.get('circlet-degraded')).toBe('true');
    expect(await response.json()).toMatchObject({ keys: ['key'], complete: true, degraded: true });
    expect((await p.request(`${LISTING}?r=quorum`)).status).toBe(503);
  });

  it('a response that R owners gave has no such header', async () => {
    const { q } = await cutOff(5, 0);
    for (const path of [KEY, LISTING]) {
      const { status, headers } = await q.request(path);
      expect([status, headers.get('circlet-degraded')]).toEqual([200, null]);
    }
  });
});

// @rule 7
it('a page that has begun on one of three nodes fails, although the others return before it ends', async () => {
  const story = new Story({ seed: 1, storage: 3 });
  const { world, A, B, C } = story;
  const p = new SimulatedHttp(story, 'p');
  for (let i = 0; i < 150; i++) story.written(story.put('q', 'v', { key: keyNamed(`k${1_000 + i}`), w: 3 }));
  await p.request(LISTING);
  world.partition(['p', A], ['q', B, C]);
  world.run(6_000);
  story.written(story.put('q', 'v', { key: keyNamed('a key that A lacks') }));
  // A new epoch makes the listing choose its owners again.
  await new SimulatedAdmin(world, 'q').commit({ verb: 'weight', names: [B], weight: 2 });
  let requests = 0;
  const second = world.tap({ from: 'p', to: A, kind: 'browse', where: () => ++requests > 1 }, 'hold');
  const listing = p.request(LISTING);
  while (second.seen === 0) await setImmediate();
  second.stop();
  world.heal();
  expect((await listing).status).toBe(503);
});

// @rule 44
it.each([3, 5])(
  'on %i nodes, a read whose timeout ends before two owners are down fails, as a put does',
  (storage) => {
    const story = new Story({ seed: 1, storage });
    story.written(story.put('p', 'old', { w: 3 }));
    story.world.partition('p', [story.B, story.C]);
    const calls = [story.get('p', { timeoutMs: 500 }), story.put('p', 'new', { timeoutMs: 500 })];
    expect(calls.map((call) => story.failed(call).code)).toEqual(['timeout', 'timeout']);
  },
);

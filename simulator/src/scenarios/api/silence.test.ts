import { REGISTRY_KEY } from '@circlet/coordinator/service/buckets/stored-registry.ts';
import { describe, expect, it } from 'vitest';
import { SimulatedHttp } from '../simulated-http.ts';
import { keyNamed, Story } from '../story.ts';

const PATH = '/v1/kv/bucket/key';

async function cluster() {
  const story = new Story({ seed: 1, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  const p = new SimulatedHttp(story, 'p');
  const replace = async (body: string) =>
    (await p.request(`${PATH}?replace=1`, { method: 'PUT', body })).status;
  await replace('old');
  story.world.run(100);
  return { story, world: story.world, p, replace };
}

/** Each begins an outage, and returns the function that ends it. */
const OUTAGES: Record<string, (story: Story) => () => void> = {
  'NATS stalls': ({ world }) => {
    world.bus.freeze();
    return () => world.bus.thaw();
  },
  'NATS restarts': ({ world }) => {
    world.bus.killServer();
    world.run(1);
    return () => world.bus.restartServer(() => true);
  },
  'two owners stall': ({ world, A, B }) => {
    for (const node of [A, B]) world.freeze(node);
    return () => [A, B].forEach((node) => world.thaw(node));
  },
  'all owners restart': ({ world, owners }) => {
    for (const node of owners) world.crash(node);
    return () => owners.forEach((node) => world.start(node));
  },
};

// @rule 44
describe.each(Object.entries(OUTAGES))('while %s for three seconds', (_, begin) => {
  it('a replace waits, and leaves its value alone on a majority of the owners', async () => {
    const { story, world, replace } = await cluster();
    world.time.after(3_000, begin(story));
    expect(await replace('new')).toBe(204);
    expect(story.owners.filter((node) => story.holds(node).join() === 'new').length).toBeGreaterThan(1);
  });

  it('a put is acknowledged only when a majority of the owners has it', async () => {
    const { story, world, p } = await cluster();
    world.time.after(3_000, begin(story));
    expect((await p.request(PATH, { method: 'PUT', body: 'new' })).status).toBe(204);
    expect(story.owners.filter((node) => story.holds(node).includes('new')).length).toBeGreaterThan(1);
  });

  it('a get waits, and finds the value that one owner has missed', async () => {
    const { story, world, p, replace } = await cluster();
    const lost = world.tap({ to: story.C, kind: ['lead', 'merge'] }, 'drop');
    await replace('new');
    lost.stop();
    world.time.after(3_000, begin(story));
    expect(await (await p.request(PATH)).text()).toBe('new');
  });

  it('a listing is whole', async () => {
    const { story, world, p } = await cluster();
    world.time.after(3_000, begin(story));
    const page: unknown = await (await p.request('/v1/kv/bucket')).json();
    expect(page).toEqual({ bucket: 'bucket', keys: ['key'], cursor: null, complete: true, missing: [] });
  });
});

// @rule 44
describe('owners that stay away', () => {
  it.each(['crash', 'freeze'] as const)(
    'after a %s of two owners, a get of a new key says within its timeout that they are down',
    async (fault) => {
      const { story, world, p } = await cluster();
      await p.request(PATH, { method: 'DELETE' });
      for (const node of [story.A, story.B]) world[fault](node);
      expect(await (await p.request(PATH)).json()).toMatchObject({ status: 503, got: 1, ownersDown: true });
      const knownMs = world.nowMs;
      expect((await p.request(`${PATH}?r=1`)).status).toBe(404);
      expect((await p.request(PATH, { method: 'PUT', body: 'new' })).status).toBe(204);
      expect(world.nowMs - knownMs).toBeLessThan(100);
    },
  );

  it('a long outage of NATS takes no owner down, although other nodes are back first', async () => {
    const { story, world, p } = await cluster();
    world.bus.killServer();
    world.run(20_000);
    const beganMs = world.nowMs;
    expect(await (await p.request(PATH)).json()).not.toHaveProperty('ownersDown');
    expect(world.nowMs - beganMs).toBeLessThan(100);
    world.bus.restartServer((pod) => !story.owners.includes(pod));
    world.run(2_000);
    world.time.after(1_000, () => story.owners.forEach((node) => world.bus.plug(node)));
    expect(await (await p.request(PATH)).text()).toBe('old');
  });
});

// @rule 44
describe('when silences overlap', () => {
  const put = (body: string, headers = {}) => ({ method: 'PUT', body, headers });
  const properties = (value: object) => put(JSON.stringify(value), { 'content-type': 'application/json' });
  const ttlOf = (response: Response) => Number(response.headers.get('circlet-ttl'));

  it('a coordinator that missed a change of properties learns it from the one owner that responds', async () => {
    const { story, world, p } = await cluster();
    const q = new SimulatedHttp(story, 'q');
    await q.request(PATH);
    world.bus.unplug('q');
    await p.request('/v1/buckets/bucket', properties({ ttlSeconds: 600 }));
    world.run(300);
    world.bus.plug('q');
    world.run(60_000);
    const down = story.ownersOf(REGISTRY_KEY).slice(0, 2);
    const hasMajority = (name: string) =>
      !down.every((node) => story.ownersOf(keyNamed(name)).includes(node));
    const path = `/v1/kv/bucket/${['a', 'b', 'c', 'd', 'e'].find(hasMajority)}`;
    for (const node of down) world.crash(node);
    expect((await q.request(path, put('new'))).status).toBe(204);
    expect(ttlOf(await p.request(path))).toBeGreaterThan(500);
  });

  it('a put does not give up on owners that come back while NATS stalls', async () => {
    const { story, world, p } = await cluster();
    const { A, B } = story;
    for (const node of [A, B]) world.crash(node);
    await p.request(`${PATH}?r=1`);
    world.time.after(2_000, () => world.bus.freeze());
    world.time.after(2_100, () => [A, B].forEach((node) => world.start(node)));
    world.time.after(5_500, () => world.bus.thaw());
    world.run(1_900);
    expect((await p.request(PATH, put('new'))).status).toBe(204);
    expect(story.owners.filter((node) => story.holds(node).includes('new')).length).toBeGreaterThan(1);
  });

  it('a put that keeps the TTL fails if its read of the TTL used up the timeout', async () => {
    const { story, world, p } = await cluster();
    for (const node of [story.A, story.B]) world.crash(node);
    const response = await p.request(`${PATH}?timeout=1000`, put('new', { 'circlet-ttl': 'keep' }));
    expect(await response.json()).toMatchObject({ code: 'quorum_unavailable', outcome: 'none' });
  });

  it('a get in an lww bucket does not invite a write from an empty value while the owners are down', async () => {
    const { story, world, p } = await cluster();
    await p.request('/v1/buckets/bucket', properties({ reconcile: 'lww' }));
    await p.request(PATH, { method: 'DELETE' });
    for (const node of [story.A, story.B]) world.crash(node);
    world.run(6_000);
    const problem: unknown = await (await p.request(PATH)).json();
    expect(problem).toMatchObject({ status: 503, reason: 'lww_owners_down' });
    expect(problem).not.toHaveProperty('ownersDown');
  });
});

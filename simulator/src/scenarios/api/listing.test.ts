// Key listings merge the key indexes of several owners. These scenarios show that a listing is ordered and
// complete through paging, crashes and joins, and that it reports what it cannot be sure of.

import type { ListResponse } from '@circlet/coordinator/core/list/page.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { SimulatedHttp } from '../simulated-http.ts';
import { keyNamed, Story } from '../story.ts';

const names = Array.from({ length: 500 }, (_, i) => `k${String((i * 7919) % 500).padStart(3, '0')}`);

/** Returns a cluster with 500 keys, written out of order. */
function clusterWithKeys(seed: number, storage = 5): Story {
  const story = new Story({ seed, storage, vnodes: 64 });
  for (const name of names) story.put('p', name, { key: keyNamed(name), w: 3 });
  story.world.run(2_000);
  return story;
}

const keysOf = ({ names: found }: ListResponse) =>
  found.map(({ key }) => Buffer.from(splitKey(key).key).toString());

/**
 * Lists all keys page by page, alternating coordinators, and calls `between` after each page but the last.
 */
function listAll(
  story: Story,
  r: number,
  limit: number,
  between: (page: number) => void = () => undefined,
): string[] {
  const keys: string[] = [];
  let from: Uint8Array | undefined;
  for (let page = 0; ; page++) {
    const listing = story.list(page % 2 === 0 ? 'p' : 'q', { r, limit, ...(from && { from }) });
    expect(listing.missing).toEqual([]);
    expect(listing.names.every(({ isUnsure }) => !isUnsure)).toBe(true);
    keys.push(...keysOf(listing));
    if (listing.next === undefined) return keys;
    expect(listing.names.length).toBe(limit);
    from = listing.next;
    between(page);
  }
}

describe('key listings', () => {
  it.each([
    [1, 1_000],
    [1, 37],
    [2, 37],
    [3, 100],
  ])('a listing returns each key once and in order, with r=%i and pages of %i', (r, limit) => {
    expect(listAll(clusterWithKeys(1), r, limit)).toEqual(names.toSorted());
  });

  it('a listing misses no key while nodes crash, restart and join between its pages', () => {
    const story = clusterWithKeys(2);
    const { world } = story;
    world.addStorage('n6', 'n6');
    world.start('n6');
    world.run(3_000);
    const found = listAll(story, 1, 50, (page) => {
      if (page === 0) world.crash('n2');
      if (page === 2) world.restart('n2');
      if (page === 3) world.run(5_000);
      if (page === 3)
        world.operator.sendChange(
          'n1',
          { verb: 'join', names: ['n6'], weight: 1, commits: undefined },
          ({ digest }) =>
            world.operator.sendChange(
              'n1',
              { verb: 'join', names: ['n6'], weight: 1, commits: digest },
              () => undefined,
            ),
        );
      world.run(200);
    });
    expect(found).toEqual(names.toSorted());
    expect(world.newest?.epoch).toBeGreaterThan(1);
  });

  it('a listing omits deleted and expired keys, and marks a key as unsure when its owners disagree', () => {
    const story = clusterWithKeys(3, 3);
    const { world } = story;
    const [first, second, third] = ['k000', 'k001', 'k002'].map(keyNamed) as [
      Uint8Array,
      Uint8Array,
      Uint8Array,
    ];
    story.written(story.remove('p', { key: first, w: 3 }));
    const { context } = story.found(story.get('p', { key: second }));
    story.written(story.put('p', 'brief', { key: second, context, w: 3, ttlSeconds: 5 }));
    world.crash('n1');
    world.run(3_000);
    story.written(story.remove('p', { key: third, w: 2 }));
    world.restart('n1');
    world.run(3_000);
    const listing = story.list('p', { r: 3, limit: 3 });
    expect(keysOf(listing)).toEqual(['k002', 'k003', 'k004']);
    expect(listing.names.map(({ isUnsure }) => isUnsure)).toEqual([true, false, false]);
  });

  it("a listing finds a key behind a run of tombstones that is too long for one page's timeout", () => {
    const story = clusterWithKeys(5, 3);
    for (const name of names.filter((each) => each !== 'k499'))
      story.written(story.remove('p', { key: keyNamed(name), w: 3 }));
    let listing = story.list('p', { timeoutMs: 8 });
    expect(keysOf(listing)).toEqual([]);
    for (let page = 0; listing.names.length === 0 && page < 100; page++)
      listing = story.list('p', { timeoutMs: 8, ...(listing.next && { from: listing.next }) });
    expect(keysOf(listing)).toEqual(['k499']);
  });

  it('a listing reports a vnode as missing when fewer than r of its owners are up', () => {
    const story = clusterWithKeys(4, 3);
    const { world } = story;
    world.crash('n1');
    world.run(3_000);
    const [one, three] = [1, 3].map((r) => story.list('p', { r }));
    expect(one?.missing.length).toBe(0);
    expect(three?.missing.length).toBe(64);
    expect(keysOf(one as ListResponse)).toHaveLength(500);
  });

  // Both owners that have the tombstone are down. Trusting the third would list a deleted key as present.
  it('a listing marks a key as unsure when fewer than r owners report it', () => {
    const story = new Story({ seed: 5, storage: 3 });
    const { world } = story;
    story.written(story.put('p', 'v', { w: 3 }));
    world.crash('n3');
    story.written(story.remove('p'));
    for (const name of ['n1', 'n2']) world.crash(name);
    world.start('n3');
    world.run(10_000);
    const { missing, names: found } = story.list('p', { r: 2 });
    expect(missing.length > 0).toBe(true);
    expect(found.map(({ isUnsure }) => isUnsure)).toEqual([true]);
  });

  it('a listing includes a key that one owner reports and another owner has missed', async () => {
    const story = new Story({ seed: 3, storage: 3, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
    const { world } = story;
    const client = new SimulatedHttp(story, 'p');
    const put = async (key: string) =>
      (await client.request(`/v1/kv/b/${key}`, { method: 'PUT', body: 'v' })).status;
    world.crash('n3');
    world.run(3_000);
    // Two blind puts leave siblings, so an owner cannot tell whether a key is visible, and the coordinator
    // must read it.
    for (let i = 0; i < 20; i++) {
      expect(await put(`${i}`)).toBe(204);
      expect(await put(`${i}`)).toBe(204);
    }
    world.restart('n3');
    world.run(1_500);
    const rows = world.storage.map((node) => world.store(node).count('rows'));
    expect(Math.min(...rows)).toBeLessThan(20);
    const page = z.object({ keys: z.array(z.string()), complete: z.boolean() });
    const { keys, complete } = page.parse(await (await client.request('/v1/kv/b')).json());
    expect(keys).toHaveLength(20);
    expect(complete).toBe(true);
  });
});

describe('listings over HTTP while nodes are down', () => {
  function cluster() {
    const story = new Story({ seed: 6, storage: 3, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
    const client = new SimulatedHttp(story, 'p');
    return {
      world: story.world,
      put: (path: string) => client.request(path, { method: 'PUT', body: 'v' }),
      list: async (path: string): Promise<unknown> => await (await client.request(path)).json(),
    };
  }

  it('a default listing has the key that a restarted node has missed', async () => {
    const { world, put, list } = cluster();
    world.crash('n3');
    await put('/v1/kv/b/k');
    world.tap({ to: 'n3', kind: 'merge' }, 'drop');
    world.restart('n3');
    world.run(5_000);
    for (let i = 0; i < 9; i++)
      expect(await list('/v1/kv/b')).toEqual({
        bucket: 'b',
        keys: ['k'],
        cursor: null,
        complete: true,
        missing: [],
      });
  });

  it('with one of three owners a default listing fails, and one with r=1 fails only if that owner is silent', async () => {
    const { world, put, list } = cluster();
    await put('/v1/kv/b/k?w=all');
    for (const node of ['n1', 'n2']) world.crash(node);
    world.run(5_000);
    expect(await list('/v1/kv/b')).toMatchObject({ code: 'incomplete_listing', reason: 'nodes_down' });
    expect(await list('/v1/kv/b?r=1')).toMatchObject({ keys: ['k'], complete: true });
    world.tap({ kind: 'listReply' }, 'drop');
    expect(await list('/v1/kv/b?r=1')).toMatchObject({ code: 'timeout' });
  });
});

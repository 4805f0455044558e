import type { ListResponse } from '@circlet/coordinator/core/list/page.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { SimulatedHttp } from '../simulated-http.ts';
import { keyNamed, Story } from '../story.ts';

const names = Array.from({ length: 500 }, (_, i) => `k${String((i * 7919) % 500).padStart(3, '0')}`);

/** 500 keys, written in another order than they are listed in. */
function filled(seed: number, storage = 5): Story {
  const story = new Story({ seed, storage, vnodes: 64 });
  for (const name of names) story.put('p', name, { key: keyNamed(name), w: 3 });
  story.world.run(2_000);
  return story;
}

const keysOf = ({ names: found }: ListResponse) =>
  found.map(({ key }) => Buffer.from(splitKey(key).key).toString());

/** Page by page, and what happens between them. */
function all(
  story: Story,
  r: number,
  limit: number,
  between: (page: number) => void = () => undefined,
): string[] {
  const keys: string[] = [];
  let from: Uint8Array | undefined;
  for (let page = 0; ; page++) {
    const told = story.list(page % 2 === 0 ? 'p' : 'q', { r, limit, ...(from && { from }) });
    expect(told.missing).toEqual([]);
    expect(told.names.every(({ isUnsure }) => !isUnsure)).toBe(true);
    keys.push(...keysOf(told));
    if (told.next === undefined) return keys;
    expect(told.names.length).toBe(limit);
    from = told.next;
    between(page);
  }
}

describe('the keys of a bucket', () => {
  it.each([
    [1, 1_000],
    [1, 37],
    [2, 37],
    [3, 100],
  ])('come in order, each once, with r=%i and pages of %i', (r, limit) => {
    expect(all(filled(1), r, limit)).toEqual(names.toSorted());
  });

  it('are all there while pods die, come back and join', () => {
    const story = filled(2);
    const { world } = story;
    world.addStorage('n6', 'n6');
    world.start('n6');
    world.run(3_000);
    const found = all(story, 1, 50, (page) => {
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

  it('leave out what is deleted or has expired, and a read decides where owners differ', () => {
    const story = filled(3, 3);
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
    const told = story.list('p', { r: 3, limit: 3 });
    expect(keysOf(told)).toEqual(['k002', 'k003', 'k004']);
    expect(told.names.map(({ isUnsure }) => isUnsure)).toEqual([true, false, false]);
  });

  it('are found behind any number of deleted ones, though no page gets past them in its time', () => {
    const story = filled(5, 3);
    for (const name of names.filter((each) => each !== 'k499'))
      story.written(story.remove('p', { key: keyNamed(name), w: 3 }));
    let told = story.list('p', { timeoutMs: 8 });
    expect(keysOf(told)).toEqual([]);
    for (let page = 0; told.names.length === 0 && page < 100; page++)
      told = story.list('p', { timeoutMs: 8, ...(told.next && { from: told.next }) });
    expect(keysOf(told)).toEqual(['k499']);
  });

  it('say which vnodes are missing when too few of their owners are there', () => {
    const story = filled(4, 3);
    const { world } = story;
    world.crash('n1');
    world.run(3_000);
    const [one, three] = [1, 3].map((r) => story.list('p', { r }));
    expect([one?.missing.length, three?.missing.length]).toEqual([0, 64]);
    expect(keysOf(one as ListResponse)).toHaveLength(500);
  });

  // Seed 202811: both owners that knew of the delete were gone, and the third one's word was taken.
  it('are not sure when fewer owners than asked for say that they are there', () => {
    const story = new Story({ seed: 5, storage: 3 });
    const { world } = story;
    story.written(story.put('p', 'v', { w: 3 }));
    world.crash('n3');
    story.written(story.remove('p'));
    for (const name of ['n1', 'n2']) world.crash(name);
    world.start('n3');
    world.run(10_000);
    const { missing, names: found } = story.list('p', { r: 2 });
    expect([missing.length > 0, found.map(({ isUnsure }) => isUnsure)]).toEqual([true, [true]]);
  });

  it('are not denied by an owner that has missed a write when another has told of them', async () => {
    const story = new Story({ seed: 3, storage: 3, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
    const { world } = story;
    const client = new SimulatedHttp(story, 'p');
    const put = async (key: string) =>
      (await client.request(`/v1/kv/b/${key}`, { method: 'PUT', body: 'v' })).status;
    world.crash('n3');
    world.run(3_000);
    // Written twice, they have siblings, of which an owner cannot say what readers get.
    for (let i = 0; i < 20; i++) expect([await put(`${i}`), await put(`${i}`)]).toEqual([204, 204]);
    world.restart('n3');
    world.run(1_500);
    const rows = world.storage.map((node) => world.store(node).count('rows'));
    expect(Math.min(...rows)).toBeLessThan(20);
    const page = z.object({ keys: z.array(z.string()), complete: z.boolean() });
    const { keys, complete } = page.parse(await (await client.request('/v1/kv/b')).json());
    expect([keys.length, complete]).toEqual([20, true]);
  });
});

// A page needs most of the nodes, so one that is frozen or dead is in the way of nearly every listing.

import type { NoResponse } from '@circlet/coordinator/core/admin/operator-requests.ts';
import type { ListResponse } from '@circlet/coordinator/core/list/page.ts';
import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { expect, it } from 'vitest';
import { SimulatedHttp } from '../simulated-http.ts';
import { keyNamed, Story } from '../story.ts';
import { inThreeZones, readsDuring } from '../zones/traffic.ts';

const names = Array.from({ length: 300 }, (_, i) => `order-${String(i).padStart(3, '0')}`);
const FIRST_20 = names.slice(0, 20).map((name) => ({ key: keyNamed(name), isUnsure: false }));

function cluster(storage = 12, value: string | Uint8Array = 'V', keys = names): Story {
  const story = inThreeZones(storage, { skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  for (const name of keys) story.written(story.put('p', value, { key: keyNamed(name), w: 3 }));
  return story;
}

interface Page {
  response?: ListResponse | NoResponse;
  tookMs?: number;
}

function request({ world, wallMs }: Story, limit: number, r = 2): Page {
  const [page, sentMs, from]: [Page, number, Uint8Array] = [{}, world.nowMs, keyNamed('order-')];
  world.list('p', { from, end: prefixEnd(from), limit, r, atMs: wallMs, timeoutMs: 5_000 }, (response) =>
    Object.assign(page, { response, tookMs: world.nowMs - sentMs }),
  );
  return page;
}

/** Requests 100 pages within a second, and waits for them. */
function hundredPages(story: Story, limit = 20): readonly Page[] {
  const pages = Array.from({ length: 100 }, () => {
    story.world.run(10);
    return request(story, limit);
  });
  story.world.until(() => pages.every(({ response }) => response !== undefined), 6_000);
  return pages;
}

const slowestOf = (pages: readonly Page[]) => Math.max(...pages.map(({ tookMs = Infinity }) => tookMs));

it.each([3, 12, 30])('one frozen node of %i delays no page by over 40 ms', (storage) => {
  const story = cluster(storage);
  story.world.freeze('n1');
  const pages = hundredPages(story);
  for (const { response } of pages) expect(response).toMatchObject({ names: FIRST_20, missing: [] });
  expect(slowestOf(pages)).toBeLessThan(40);
});

it('a page returns to a slow owner if the one that took its place dies', () => {
  const story = cluster(3);
  const { world } = story;
  const asked = world.tap({ kind: 'browse' }, 'hold');
  const page = request(story, 20);
  world.run(25);
  const [first, , spare] = asked.frames.map(({ to }) => to);
  expect(spare).not.toBe(first);
  world.crash(spare!);
  asked.release();
  world.run(1_500);
  expect(page.response).toMatchObject({ names: FIRST_20, missing: [] });
});

it.each(['n1', 'n2', 'n3'])(
  'a hedge does not return to a frozen owner, although the last one, %s, is slow',
  (slow) => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    world.tap({ from: slow, to: 'p' }, { delayMs: 30 });
    world.run(5_000);
    for (const node of world.storage) if (node !== slow) world.freeze(node);
    const page = request(story, 20, 1);
    world.run(200);
    expect(page.response).toMatchObject({ names: [], missing: [] });
  },
);

it('a hedge does not give up an owner that pauses for one that is frozen', () => {
  const story = cluster(3);
  const { world } = story;
  world.freeze('n1');
  hundredPages(story);
  world.freeze('n2');
  const page = request(story, 20);
  world.run(30);
  world.thaw('n2');
  world.run(30);
  expect(page.response).toMatchObject({ names: FIRST_20 });
});

it.each([
  ['crash', 20],
  ['freeze', 20],
  ['crash', 1_000],
] as const)('no page is refused just after two owners %s, with pages of %i', (fault, limit) => {
  const story = cluster();
  for (const owner of [story.A, story.B]) story.world[fault](owner);
  expect(hundredPages(story, limit).filter(({ response }) => response?.kind !== 'listed')).toEqual([]);
});

it.each([170, 450])(
  'a page that has waited for dead owners ends early if the others take %i ms',
  (delayMs) => {
    const story = cluster(
      5,
      'V',
      Array.from({ length: 1_000 }, (_, i) => `order-${1_000 + i}`),
    );
    const { world } = story;
    for (const owner of [story.A, story.B]) world.crash(owner);
    const page = request(story, 1_000);
    world.run(1_000);
    // The listing has a tenth of its timeout left when it goes on without them.
    world.tap({ kind: 'browse' }, { delayMs });
    world.run(3_950);
    expect(page.response).toMatchObject({ unreadable: [], next: expect.any(Uint8Array) });
  },
);

it('a small page does not wait for large ones', () => {
  const story = cluster(3);
  const large = Array.from({ length: 64 }, () => request(story, 10_000));
  const small = request(story, 20);
  story.world.until(() => small.response !== undefined, 1_000);
  expect(large.filter(({ response }) => response !== undefined)).toEqual([]);
});

it('a page with values asks each node once, for little more than its share', async () => {
  const story = cluster();
  const { world } = story;
  const http = new SimulatedHttp(story, 'p');
  const asked = world.tap({ kind: 'browse' }, 'watch');
  const response = await http.request('/v1/kv/bucket?values=1&limit=20');
  expect(await response.json()).toMatchObject({ objects: names.slice(0, 20).map((key) => ({ key })) });
  expect(asked.frames.map(({ to }) => to)).toEqual([...new Set(asked.frames.map(({ to }) => to))]);
  expect(readsDuring(world, () => story.list('p', { limit: 20, r: 2 })).rows).toBeLessThan(130);
});

it('a page that large values will fill lists few more keys than fit', async () => {
  const story = cluster(3, new Uint8Array(500_000), names.slice(0, 40));
  const asked = story.world.tap({ kind: 'browse' }, 'watch');
  await new SimulatedHttp(story, 'p').request('/v1/kv/bucket?values=1');
  // Two owners send nine keys at a time, and sixteen are enough.
  expect(asked.frames).toHaveLength(4);
});

// A cluster whose disks are all full has three ways out: expiry, deletes and a new node.
// @rule 20, 41

import type { FullKey } from '@circlet/shared/ring/key.ts';
import { expect, it } from 'vitest';
import { AtomicStory, nameOf, put } from '../atomic/atomic-story.ts';
import { keyNamed, Story } from '../story.ts';

const OPTIONS = {
  seed: 1,
  vnodes: 16,
  repair: { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 1 },
  skew: () => ({ monoMs: 0, wallMs: 1.8e12 }),
};
const VALUE = 'x'.repeat(5_000);
const HEALED_MS = 200_000;

/** The disks differ in size, so they fill one after another, with unequal rows and with hints for each other. */
function smallCluster(storage: number, stepBytes = 100_000): Story {
  const story = new Story({ ...OPTIONS, storage });
  for (const [i, node] of story.world.storage.entries()) story.world.limitDisk(node, 600_000 + i * stepBytes);
  return story;
}

const fullNodes = ({ world }: Story) =>
  world.storage.filter((node) => !world.store(node).hasRoomFor('values'));

/** Writes until every disk is full, and returns the keys that were acknowledged. */
function burst(story: Story, name: string, options: { ttlSeconds?: number } = {}): FullKey[] {
  const keys: FullKey[] = [];
  for (let i = 0; i < 1_000 && fullNodes(story).length < story.world.storage.length; i++) {
    const key = keyNamed(`${name}${i}`);
    if (story.response(story.put('p', VALUE, { key, w: 1, ...options })).kind === 'written') keys.push(key);
  }
  story.world.run(15_000);
  expect(story.failed(story.put('p', VALUE)).code).toBe('quorum_unavailable');
  return keys;
}

it.each([3, 5])('%i full nodes take writes again when a burst expires, also after a restart', (nodes) => {
  const story = smallCluster(nodes);
  const { world } = story;
  for (const round of ['first', 'second']) {
    expect(burst(story, round, { ttlSeconds: 30 }).length).toBeGreaterThan(100);
    expect(story.hints() > 0).toBe(nodes > 3);
    if (round === 'second') for (const node of world.storage) world.restart(node);
    world.run(HEALED_MS);
    expect(fullNodes(story)).toEqual([]);
    expect(story.hints()).toBe(0);
    story.written(story.put('p', round, { w: 3 }));
  }
  expect(world.logCount('machine_discarded')).toBe(0);
});

it('a refill that has run out of room ends when the burst expires', () => {
  const story = smallCluster(3);
  const { world } = story;
  burst(story, 'k', { ttlSeconds: 120 });
  world.crash('n1');
  world.wipe('n1');
  world.limitDisk('n1', 600_000);
  world.start('n1');
  world.run(90_000);
  expect(world.newest?.members[0]?.state).toBe('refilling');
  world.run(HEALED_MS);
  expect(world.newest?.members[0]?.state).toBe('active');
  expect(fullNodes(story)).toEqual([]);
});

it.each([3, 5])('deleting keys gives %i full nodes room again', (nodes) => {
  const story = smallCluster(nodes);
  for (const key of burst(story, 'k')) {
    const read = story.get('p', { key, r: 3 });
    story.written(story.remove('p', { key, context: story.found(read).context }));
  }
  story.world.run(60_000);
  expect(fullNodes(story)).toEqual([]);
});

it('deletes of absent keys do not use up the room for deleting a value', () => {
  const story = smallCluster(3, 0);
  const [key = story.key] = burst(story, 'k');
  const context = story.found(story.get('p')).context;
  for (let i = 0; i < 1_500; i++) story.response(story.remove('p', { key: keyNamed(`absent${i}`), context }));
  expect(story.world.store(story.A).hasRoomFor('deletes')).toBe(false);
  story.written(story.remove('p', { key, context: story.found(story.get('p', { key })).context }));
  expect(story.world.logCount('machine_discarded')).toBe(0);
});

it.each([3, 4])('a cluster of %i full nodes takes a new one, and then has room', (nodes) => {
  const story = smallCluster(nodes, 10_000);
  const { world } = story;
  const keys = burst(story, 'k');
  world.addStorage('n9', 'n9');
  world.start('n9');
  world.run(3_000);
  expect(world.operator.change(story.A, { verb: 'join', names: ['n9'] })).toBeUndefined();
  world.run(HEALED_MS);
  expect(world.newest?.move).toBeUndefined();
  expect(fullNodes(story)).toEqual([]);
  for (const key of keys) expect(story.found(story.get('q', { key })).values).toHaveLength(1);
});

it.each(['deleted', 'expired'])('full nodes refuse an atomic put, and free a value that is %s', (end) => {
  const atomic = new AtomicStory(OPTIONS);
  const { world } = atomic;
  atomic.written('p', put(VALUE, end === 'expired' ? { ttlSeconds: 30 } : {}));
  world.run(1_000);
  for (const node of world.storage) world.leaveRoomFor(node, 'deletes');
  expect(nameOf(atomic.run('p', put(1)))).toBe('quorum_unavailable');
  world.restart(atomic.A);
  world.run(10_000);
  if (end === 'deleted') atomic.written('p', { kind: 'delete' });
  world.run(HEALED_MS);
  expect(world.storage.map((node) => atomic.holds(node))).toEqual([undefined, undefined, undefined]);
});

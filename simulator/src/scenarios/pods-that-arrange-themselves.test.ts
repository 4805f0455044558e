import { must } from '@circlet/shared/assert.ts';
import { expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

/** As on Kubernetes: pods are started with the zone of their machine, and nobody plans or commits anything. */
const ZONES = ['a', 'b', 'c'];
const joins = (name: string) => ({
  zone: must(ZONES[Number(name.slice(1)) % ZONES.length], 'a zone'),
  weight: 1,
  isEager: true,
});
const keys = Array.from({ length: 100 }, (_, i) => keyNamed(`k${i}`));

function zonesOfEachVnode({ world }: Story): ReadonlySet<number> {
  const { owners, members } = must(world.newest, 'a topology');
  return new Set(owners.map((row) => new Set(row.map((i) => members[i]?.zone)).size));
}

it('founders that were not told their zones end up with the copies of each key in three of them, and so do those who join', () => {
  const story = new Story({ seed: 1, storage: 5, joins });
  const { world } = story;
  for (const key of keys) story.written(story.put('p', 'V', { key }));
  const isArranged = (members: number) => () =>
    world.newest?.members.length === members &&
    world.newest.move === undefined &&
    world.newest.members.every(({ name, zone }) => zone === joins(name).zone);
  expect(world.until(isArranged(5), 120_000)).toBeDefined();
  expect(zonesOfEachVnode(story)).toEqual(new Set([3]));
  // All at once: one change, not one for each pod.
  const { epoch } = must(world.newest, 'a topology');
  expect(epoch).toBeLessThanOrEqual(4);

  for (const name of ['n6', 'n7']) {
    world.addStorage(name, name);
    world.start(name);
  }
  expect(world.until(isArranged(7), 120_000)).toBeDefined();
  expect(zonesOfEachVnode(story)).toEqual(new Set([3]));
  world.run(60_000);
  expect(must(world.newest, 'a topology').move).toBeUndefined();
  for (const key of keys) expect(story.found(story.get('q', { key, r: 3 })).values).toEqual(['V']);
});

it('one that dies after it was told to go, and has forgotten it, goes all the same, and comes back with an empty disk', () => {
  const story = new Story({ seed: 2, storage: 4, joins });
  const { world } = story;
  for (const key of keys) story.written(story.put('p', 'V', { key }));
  expect(
    world.until(() => world.newest?.members.every(({ zone }) => zone !== 'default') === true, 120_000),
  ).toBeDefined();
  world.run(30_000);
  world.drain('n4');
  const isLeaving = () => world.newest?.members.some(({ state }) => state === 'leaving') === true;
  expect(world.until(isLeaving, 30_000)).toBeDefined();
  world.crash('n4');
  world.start('n4');
  expect(world.until(() => !world.isRunning('n4'), 120_000)).toBeDefined();
  expect([world.noticesOf('drained'), world.newest?.members.length]).toEqual([1, 3]);
  world.wipe('n4');
  world.start('n4');
  expect(
    world.until(() => world.newest?.members.length === 4 && world.newest.move === undefined, 120_000),
  ).toBeDefined();
  for (const key of keys) expect(story.found(story.get('q', { key, r: 3 })).values).toEqual(['V']);
});

it('one that is told to go before it was taken in is not taken in', () => {
  const story = new Story({ seed: 3, storage: 3, joins });
  const { world } = story;
  expect(
    world.until(() => world.newest?.members.every(({ zone }) => zone !== 'default') === true, 120_000),
  ).toBeDefined();
  world.run(30_000);
  world.addStorage('n4', 'n4');
  world.start('n4');
  world.run(5_000);
  world.drain('n4');
  expect(world.until(() => !world.isRunning('n4'), 60_000)).toBeDefined();
  const { epoch } = must(world.newest, 'a topology');
  world.run(60_000);
  expect(must(world.newest, 'a topology').epoch).toBe(epoch);
});

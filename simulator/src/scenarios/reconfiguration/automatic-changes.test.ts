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
  expect([world.logCount('drained'), world.newest?.members.length]).toEqual([1, 3]);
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

const nowhere = () => ({ zone: 'default', weight: 1, isEager: true });
const membersOf = ({ world }: Story) => world.newest?.members.map(({ name }) => name);

function add({ world }: Story, name: string): void {
  world.addStorage(name, name);
  world.start(name);
}

it('one that dies again and again soon after its start is not taken in: strict writes would wait for it', () => {
  const story = new Story({ seed: 1, storage: 3, joins: nowhere });
  story.world.addStorage('n4', 'n4');
  for (let life = 0; life < 3; life++) {
    story.world.start('n4');
    story.world.run(3_000);
    story.world.crash('n4');
    story.world.run(20_000);
  }
  expect(membersOf(story)).toEqual(['n1', 'n2', 'n3']);
});

it('nobody is taken in while a member is down, so that a new pod can still take its place', () => {
  const story = new Story({ seed: 1, storage: 4, joins: nowhere });
  const { world } = story;
  world.crash('n3');
  add(story, 'n5');
  world.run(60_000);
  world.operator.change('n1', { verb: 'replace', names: ['n3', 'n5'] });
  world.run(10_000);
  expect(membersOf(story)).toEqual(['n1', 'n2', 'n4', 'n5']);
});

it('the first to know their zone are not given a copy of everything for being elsewhere than all others', () => {
  const story = new Story({ seed: 1, storage: 6, joins: (name) => (name >= 'n6' ? joins(name) : nowhere()) });
  add(story, 'n7');
  story.world.run(60_000);
  expect(membersOf(story)).toContain('n7');
  expect(zonesOfEachVnode(story)).toEqual(new Set([1]));
});

it('one that an operator had leave does not ask to be taken in on its way out', () => {
  const story = new Story({ seed: 1, storage: 4, joins: nowhere });
  const calls = story.world.tap({ kind: 'volunteer' }, 'watch');
  story.world.run(5_000);
  story.world.operator.change('n1', { verb: 'leave', names: ['n4'] });
  story.world.run(90_000);
  expect([calls.seen, membersOf(story)]).toEqual([0, ['n1', 'n2', 'n3']]);
});

it('one that joins without a zone does not take theirs from those who come later', () => {
  const story = new Story({
    seed: 1,
    storage: 3,
    joins: (name) => (name === 'n4' ? nowhere() : joins(name)),
  });
  for (const name of ['n4', 'n5']) {
    story.world.run(40_000);
    add(story, name);
  }
  story.world.run(40_000);
  expect(story.world.newest?.members.map(({ zone }) => zone)).toEqual(['b', 'c', 'a', 'default', 'c']);
});

// Automatic membership, as on Kubernetes: each pod starts with the zone of its machine and asks to join or
// leave by itself, and no operator plans or commits a change. These scenarios show when the cluster acts on
// such a request and when it must hold back.

import { must } from '@circlet/shared/assert.ts';
import { expect, it, vi } from 'vitest';
import { keyNamed, Story } from '../story.ts';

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

it('founders without configured zones, and later joiners, end up with the replicas of every key in three zones', () => {
  const story = new Story({ seed: 1, storage: 5, joins });
  const { world } = story;
  for (const key of keys) story.written(story.put('p', 'V', { key }));
  const isArranged = (members: number) => () =>
    world.newest?.members.length === members &&
    world.newest.move === undefined &&
    world.newest.members.every(({ name, zone }) => zone === joins(name).zone);
  expect(world.until(isArranged(5), 120_000)).toBeDefined();
  expect(zonesOfEachVnode(story)).toEqual(new Set([3]));
  // All zones are set in one change, not one change per node.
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

it('a draining node that restarts still leaves, and joins again with an empty disk', () => {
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
  expect(world.logCount('drained')).toBe(1);
  expect(world.newest?.members.length).toBe(3);
  world.wipe('n4');
  world.start('n4');
  expect(
    world.until(() => world.newest?.members.length === 4 && world.newest.move === undefined, 120_000),
  ).toBeDefined();
  for (const key of keys) expect(story.found(story.get('q', { key, r: 3 })).values).toEqual(['V']);
});

it('a node that is drained before its automatic join does not join', () => {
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

const noZone = () => ({ zone: 'default', weight: 1, isEager: true });
const membersOf = ({ world }: Story) => world.newest?.members.map(({ name }) => name);

function add({ world }: Story, name: string): void {
  world.addStorage(name, name);
  world.start(name);
}

it('a crash-looping node is not joined automatically, because strict writes would wait for it', () => {
  const story = new Story({ seed: 1, storage: 3, joins: noZone });
  story.world.addStorage('n4', 'n4');
  for (let boot = 0; boot < 3; boot++) {
    story.world.start('n4');
    story.world.run(3_000);
    story.world.crash('n4');
    story.world.run(20_000);
  }
  expect(membersOf(story)).toEqual(['n1', 'n2', 'n3']);
});

it('no node joins automatically while a member is down, so a new node can still replace that member', () => {
  const story = new Story({ seed: 1, storage: 4, joins: noZone });
  const { world } = story;
  world.crash('n3');
  add(story, 'n5');
  world.run(60_000);
  world.operator.change('n1', { verb: 'replace', names: ['n3', 'n5'] });
  world.run(10_000);
  expect(membersOf(story)).toEqual(['n1', 'n2', 'n4', 'n5']);
});

it('the first nodes to report a zone do not get a replica of every key for being alone in their zones', () => {
  const story = new Story({ seed: 1, storage: 6, joins: (name) => (name >= 'n6' ? joins(name) : noZone()) });
  add(story, 'n7');
  story.world.run(60_000);
  expect(membersOf(story)).toContain('n7');
  expect(zonesOfEachVnode(story)).toEqual(new Set([1]));
});

it('a node that an operator removes does not ask to join again while it leaves', () => {
  const story = new Story({ seed: 1, storage: 4, joins: noZone });
  const calls = story.world.tap({ kind: 'volunteer' }, 'watch');
  story.world.run(5_000);
  story.world.operator.change('n1', { verb: 'leave', names: ['n4'] });
  story.world.run(90_000);
  expect(calls.seen).toBe(0);
  expect(membersOf(story)).toEqual(['n1', 'n2', 'n3']);
});

it('a node that joins without a zone does not keep later nodes from getting theirs', () => {
  const story = new Story({
    seed: 1,
    storage: 3,
    joins: (name) => (name === 'n4' ? noZone() : joins(name)),
  });
  for (const name of ['n4', 'n5']) {
    story.world.run(40_000);
    add(story, name);
  }
  story.world.run(40_000);
  expect(story.world.newest?.members.map(({ zone }) => zone)).toEqual(['b', 'c', 'a', 'default', 'c']);
});

it('a new node logs the member that it waits for, and no warning that its disk is refused', () => {
  const logged = vi.fn<() => void>();
  const watch = {
    logged,
    changed: vi.fn<() => void>(),
    recorded: vi.fn<() => void>(),
    opened: vi.fn<() => void>(),
  };
  const { world } = new Story({ seed: 1, storage: 3, joins, watch });
  world.crash('n2');
  world.run(15_000);
  world.addStorage('n4', 'n4');
  world.start('n4');
  world.run(10_000);
  const fields = { waitsFor: 'members that are down: n2' };
  expect(logged).toHaveBeenCalledWith('n4', expect.objectContaining({ event: 'waiting_to_join', fields }));
  expect(['waiting_to_join', 'not_a_member'].map((event) => world.logCount(event))).toEqual([1, 0]);
});

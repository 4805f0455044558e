// An operator removes a dead member, and the other members take over its slots.
// @rule 45

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import type { World } from '../../world/world.ts';
import { AtomicCalls, increment } from '../atomic/atomic-story.ts';
import { keyNamed, Story } from '../story.ts';

const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
const DOWN_MS = 15_000;

function filled(storage: number, spares = 0): Story {
  const story = new Story({ seed: 45, storage: storage + spares, spares });
  for (const key of keys) story.written(story.put('p', 'V', { key, w: 3 }));
  return story;
}

const namesOf = (world: World) => must(world.newest, 'a topology').members.map(({ name }) => name);
const remove = (world: World, via: string, ...names: string[]) =>
  world.operator.change(via, { verb: 'remove', names });

function untilGone(world: World, ...names: string[]): void {
  const isGone = () =>
    world.newest?.move === undefined && !namesOf(world).some((name) => names.includes(name));
  expect(world.until(isGone, 180_000)).toBeDefined();
  world.run(5_000);
}

/** Returns the different numbers of members that store a key. */
function copyCounts(story: Story): ReadonlySet<number> {
  const members = namesOf(story.world);
  return new Set(
    keys.map((key) => members.filter((name) => story.row(name, 'rows', key) !== undefined).length),
  );
}

it('after a dead member is removed, every key has three copies, and a new node can join', () => {
  const story = filled(5, 1);
  const { world } = story;
  world.crash('n2');
  world.run(DOWN_MS);
  expect(remove(world, 'n1', 'n2')).toBeUndefined();
  untilGone(world, 'n2');
  expect(copyCounts(story)).toEqual(new Set([3]));
  expect(world.operator.change('n1', { verb: 'join', names: ['n6'] })).toBeUndefined();
  expect(world.until(() => world.newest?.move === undefined, 120_000)).toBeDefined();
  expect(namesOf(world)).toEqual(['n1', 'n3', 'n4', 'n5', 'n6']);
});

it('a member can be removed only when it is down, and only if N members remain', () => {
  const { world } = filled(4);
  world.run(3_000);
  expect(remove(world, 'n1', 'n2')).toMatch(/^n2 is up, .*use leave/);
  world.crash('n2');
  world.run(4_000);
  expect(remove(world, 'n1', 'n2')).toMatch(/^n2 does not answer, .*try again/);
  world.run(DOWN_MS);
  expect(remove(world, 'n1', 'n2')).toBeUndefined();
  untilGone(world, 'n2');
  world.crash('n3');
  world.run(DOWN_MS);
  expect(remove(world, 'n1', 'n3')).toMatch(/^2 members would be left for 3 copies.*use replace/);
});

it('the heir of a removed member fetches a write that only one other owner has', () => {
  const story = new Story({ seed: 45, storage: 5 });
  const { world, A, B, C } = story;
  const missed = world.tap({ to: [C, story.D, story.E], from: 'q' }, 'drop');
  story.written(story.put('q', 'V'));
  world.crash(A);
  world.crash('q');
  missed.stop();
  world.run(DOWN_MS);
  expect(story.holds(C)).toEqual([]);
  expect(remove(world, B, A)).toBeUndefined();
  untilGone(world, A);
  world.crash(B);
  expect(story.found(story.get('p', { sloppy: false })).values).toEqual(['V']);
});

describe('a removed member that still runs behind a partition, with a coordinator', () => {
  it('cannot make that coordinator miss a strict write', () => {
    const story = new Story({ seed: 45, storage: 5 });
    const { world, A, B, C, D, E } = story;
    world.partition([A, C, 'q'], [B, D, E, 'p']);
    world.run(DOWN_MS);
    expect(remove(world, B, A)).toBeUndefined();
    world.run(3_000);
    // B and the heir could store the write, but q still reads A and C.
    expect(story.failed(story.put('p', 'V', { sloppy: false })).code).toBe('quorum_unavailable');
    expect(story.found(story.get('q', { sloppy: false })).values).toEqual([]);
  });

  it('stops serving when the partition heals, and does not become a member again', () => {
    const story = filled(5);
    const { world } = story;
    world.partition(['n2', 'q'], ['n1', 'n3', 'n4', 'n5', 'p']);
    world.run(DOWN_MS);
    expect(remove(world, 'n1', 'n2')).toBeUndefined();
    untilGone(world, 'n2');
    for (const key of keys)
      story.written(story.remove('p', { key, context: story.found(story.get('p', { key })).context }));
    world.heal();
    world.run(30_000);
    expect(world.usable('q')).toEqual(['n1', 'n3', 'n4', 'n5']);
    expect(keys.flatMap((key) => story.found(story.get('q', { key, r: 1 })).values)).toEqual([]);
  });
});

it.each([
  {
    change: { verb: 'join', names: ['n6'] },
    phase: 'filling',
    dead: 'n2',
    members: ['n1', 'n3', 'n4', 'n5', 'n6'],
  },
  {
    change: { verb: 'join', names: ['n6'] },
    phase: 'switching',
    dead: 'n2',
    members: ['n1', 'n3', 'n4', 'n5', 'n6'],
  },
  {
    change: { verb: 'join', names: ['n6'] },
    phase: 'switching',
    dead: 'n6',
    members: ['n1', 'n2', 'n3', 'n4', 'n5'],
  },
  {
    change: { verb: 'leave', names: ['n2'] },
    phase: 'filling',
    dead: 'n2',
    members: ['n1', 'n3', 'n4', 'n5'],
  },
  // These two would give the dead member more data, so the removal cancels them.
  {
    change: { verb: 'join', names: ['n6'] },
    phase: 'filling',
    dead: 'n6',
    members: ['n1', 'n2', 'n3', 'n4', 'n5'],
  },
  {
    change: { verb: 'leave', names: ['n3'] },
    phase: 'filling',
    dead: 'n2',
    members: ['n1', 'n3', 'n4', 'n5'],
  },
] as const)(
  'if $dead dies while a $change.verb of $change.names is $phase, its removal ends the wait and restores all copies',
  ({ change, phase, dead, members }) => {
    const story = filled(5, 1);
    const { world } = story;
    world.run(3_000);
    expect(world.operator.change('n1', change)).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === phase, 60_000)).toBeDefined();
    world.crash(dead);
    world.run(DOWN_MS);
    expect(world.newest?.move?.phase).toBe(phase);
    expect(remove(world, 'n1', dead)).toBeUndefined();
    untilGone(world, dead);
    expect(namesOf(world)).toEqual(members);
    expect(copyCounts(story)).toEqual(new Set([3]));
  },
);

it('the repair of a corrupt row does not hold up a move by waiting for a previous owner that was removed', () => {
  const repair = { everyMs: 2_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 200 };
  const story = new Story({ seed: 45, storage: 5, repair });
  for (const key of keys) story.written(story.put('p', 'V', { key, w: 3 }));
  const { world } = story;
  const owners = new Map(keys.map((key) => [key, story.ownersOf(key)]));
  world.run(3_000);
  expect(world.operator.change('n1', { verb: 'leave', names: ['n2'] })).toBeUndefined();
  expect(world.until(() => world.newest?.move?.phase === 'switching', 60_000)).toBeDefined();
  world.crash('n2');
  world.run(DOWN_MS);
  for (const key of keys) {
    const heirs = namesOf(world).filter(
      (name) => story.row(name, 'rows', key) && !owners.get(key)?.includes(name),
    );
    for (const heir of heirs) story.corrupt(heir, 'rows', key);
    story.response(story.get('p', { key, r: 3 }));
  }
  expect(remove(world, 'n1', 'n2')).toBeUndefined();
  untilGone(world, 'n2');
  expect(copyCounts(story)).toEqual(new Set([3]));
});

it('a refill that waits for a dead owner finishes when that owner is removed', () => {
  const story = filled(5);
  const { world } = story;
  world.crash('n2');
  world.crash('n3');
  world.wipe('n3');
  world.start('n3');
  world.run(60_000);
  expect(world.memberState('n3')).toBe('refilling');
  expect(remove(world, 'n1', 'n2')).toBeUndefined();
  untilGone(world, 'n2');
  expect(copyCounts(story)).toEqual(new Set([3]));
});

it('a removal that waits for a second dead member finishes when that one is removed too', () => {
  const story = filled(6);
  const { world } = story;
  world.crash('n2');
  world.run(DOWN_MS);
  expect(remove(world, 'n1', 'n2')).toBeUndefined();
  world.crash('n3');
  world.run(60_000);
  expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toMatch(/^n2 is being removed/);
  expect(remove(world, 'n1', 'n3')).toBeUndefined();
  untilGone(world, 'n2', 'n3');
  expect(copyCounts(story)).toEqual(new Set([3]));
});

it('a second removal keeps a write that only the heir of the first has', () => {
  const story = new Story({ seed: 45, storage: 5 });
  const { world, A, B, C, D, E } = story;
  world.crash(A);
  world.run(DOWN_MS);
  expect(remove(world, B, A)).toBeUndefined();
  world.run(50);
  for (const name of [B, C]) world.crash(name);
  world.run(6_000);
  story.written(story.put('p', 'V'));
  const holder = story.row(D, 'hints') === undefined ? E : D;
  world.crash(holder);
  for (const name of [B, C]) world.start(name);
  world.run(DOWN_MS);
  expect(remove(world, B, holder)).toBeUndefined();
  untilGone(world, A, holder);
  expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
});

it('a write that only a previous owner has survives the removal of two owners while a join is switching', () => {
  const story = new Story({ seed: 45, storage: 6, spares: 1 });
  const { world } = story;
  const written = keys.filter((key) => ['n2', 'n3'].every((name) => story.ownersOf(key).includes(name)));
  const missed = world.tap({ to: 'n3', kind: ['lead', 'merge'] }, 'drop');
  const hints = world.tap(
    { kind: 'merge', where: (merge) => 'hintSlots' in merge && merge.hintSlots > 0 },
    'drop',
  );
  for (const key of written) story.written(story.put('q', 'V', { key }));
  world.crash('q');
  missed.stop();
  hints.stop();
  world.run(3_000);
  expect(world.operator.change('n1', { verb: 'join', names: ['n6'] })).toBeUndefined();
  expect(world.until(() => world.newest?.move?.phase === 'switching', 60_000)).toBeDefined();
  for (const name of ['n2', 'n6']) world.crash(name);
  world.run(DOWN_MS);
  expect(remove(world, 'n1', 'n2', 'n6')).toBeUndefined();
  untilGone(world, 'n2', 'n6');
  const found = written.flatMap((key) => story.found(story.get('p', { key, r: 3 })).values);
  expect(found).toEqual(written.map(() => 'V'));
});

it('hints stand in for a removed member while its leave waits for another move', () => {
  const story = new Story({ seed: 45, storage: 8, spares: 1 });
  const { world } = story;
  world.run(3_000);
  world.tap({ from: 'n8', kind: 'refillRequest' }, 'drop');
  expect(world.operator.change('n1', { verb: 'join', names: ['n8'] })).toBeUndefined();
  world.crash('n2');
  world.run(DOWN_MS);
  expect(remove(world, 'n1', 'n2')).toBeUndefined();
  world.run(5_000);
  const results = keys.map((key) => story.response(story.put('p', 'V', { key, w: 3 })).kind);
  expect(new Set(results)).toEqual(new Set(['written']));
});

it('hints for a removed member reach its heirs', () => {
  const story = new Story({ seed: 45, storage: 6 });
  const { world, A, B, D } = story;
  world.crash(A);
  world.run(DOWN_MS);
  story.written(story.put('p', 'V', { w: 3 }));
  expect(story.row(D, 'hints')).toBeDefined();
  expect(remove(world, B, A)).toBeUndefined();
  untilGone(world, A);
  expect(story.hints()).toBe(0);
  expect(namesOf(world).flatMap((name) => story.holds(name))).toEqual(['V', 'V', 'V']);
});

it('an atomic counter counts every increment while one of its owners is removed', () => {
  const calls = new AtomicCalls({ storage: 5 });
  const { world } = calls;
  const [dead = '', other = ''] = calls.story.ownersOf(calls.key);
  world.crash(dead);
  world.run(DOWN_MS);
  expect(remove(world, other, dead)).toBeUndefined();
  let count = 0;
  for (; namesOf(world).includes(dead); count++) {
    expect(calls.run(count % 2 === 0 ? 'p' : 'q', increment()).kind).toBe('written');
    world.run(100);
  }
  world.crash(other);
  expect(count).toBeGreaterThan(10);
  expect(calls.read('r')).toBe(count);
});

it('nodes that begin to drain within seconds of each other leave in one move, and hand no data to each other', () => {
  const story = filled(9);
  const { world } = story;
  const leaving = ['n7', 'n8', 'n9'];
  const fetches = world.tap({ from: leaving, kind: 'refillRequest' }, 'watch');
  for (const name of leaving) {
    world.drain(name);
    world.run(2_000);
  }
  expect(world.until(() => world.newest?.move !== undefined, 30_000)).toBeDefined();
  expect(leaving.map((name) => world.newest?.members.find((each) => each.name === name)?.state)).toEqual(
    leaving.map(() => 'leaving'),
  );
  untilGone(world, ...leaving);
  expect(fetches.seen).toBe(0);
  expect(world.logCount('drained')).toBe(3);
  expect(copyCounts(story)).toEqual(new Set([3]));
});

it('if more nodes drain than can leave, N of them stay and go on serving', () => {
  const story = filled(5);
  const { world } = story;
  for (const name of ['n2', 'n3', 'n4', 'n5']) world.drain(name);
  world.run(120_000);
  expect(namesOf(world)).toEqual(['n1', 'n2', 'n3']);
  expect(copyCounts(story)).toEqual(new Set([3]));
});

it('a write keeps its three copies while the removed member has no heir yet', () => {
  const story = new Story({ seed: 45, storage: 6 });
  const { world, A, B, C } = story;
  const refilling = must(story.fallbacks[2], 'a third fallback');
  // A refill that cannot end delays the leave.
  const delay = world.tap({ to: refilling, kind: 'refillResponse' }, 'drop');
  world.crash(refilling);
  world.wipe(refilling);
  world.start(refilling);
  world.crash(A);
  world.run(DOWN_MS);
  expect(remove(world, B, A)).toBeUndefined();
  world.run(3_000);
  story.written(story.put('p', 'V', { w: 3 }));
  world.run(10_000);
  expect(world.newest?.move).toBeUndefined();
  expect(namesOf(world).filter((name) => story.holds(name).includes('V'))).toEqual(
    [B, C, story.D].toSorted(),
  );
  delay.stop();
  untilGone(world, A);
  expect(story.hints()).toBe(0);
});

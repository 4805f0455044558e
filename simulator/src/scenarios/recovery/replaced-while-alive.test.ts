import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false, w: 2, r: 2, timeoutMs: 1_000 };

/** V is on A, B and C, and then A and C are cut off from the others, with q. */
function cutOff(story: Story, ...alsoHere: readonly string[]) {
  const { world, A, B, C, D, E } = story;
  const context = story.written(story.put('p', 'V', { w: 3, sloppy: false }));
  story.settle();
  world.partition([A, C, 'q'], [B, D, E, 'p', ...alsoHere]);
  world.run(60_000);
  return context;
}

/**
 * B, D and E are enough to choose that A has another disk; C has not heard of it, and reads with the old one go on there. A
 * write that the new disk and B have must not count as one that two owners have: R + W > N would not hold.
 */
// @rule 13
describe('a strict write while a member is replaced that others only take for dead (rule 13, found by a review)', () => {
  it('does not count one that an operator has take its place', () => {
    const story = new Story({ seed: 6, storage: 5 });
    const { world, A, B } = story;
    world.addStorage('n9', 'n9');
    world.start('n9');
    world.run(3_000);
    const context = cutOff(story, 'n9');
    expect(world.operator.change(B, { verb: 'replace', names: [A, 'n9'] })).toBeUndefined();
    world.run(5_000);
    expect(story.failed(story.put('p', 'W', { ...strict, context }))).toMatchObject({ need: 2, got: 1 });
    expect(story.found(story.get('q', strict)).values).toEqual(['V']);
  });

  it('does not count a second pod of its name, with an empty disk', () => {
    const story = new Story({ seed: 7, storage: 5 });
    const { world, A, C } = story;
    const context = cutOff(story);
    world.addStorage('twin', A);
    world.partition('twin', [A, C, 'q']);
    world.start('twin');
    world.run(20_000);
    expect(story.failed(story.put('p', 'W', { ...strict, context }))).toMatchObject({ need: 2, got: 1 });
    expect(story.found(story.get('q', strict)).values).toEqual(['V']);
  });

  it('counts the new disk again when it is full, for all other owners have heard of it then', () => {
    const story = new Story({ seed: 8, storage: 5 });
    const { world, A, B, C } = story;
    story.written(story.put('p', 'V', { w: 3, sloppy: false }));
    world.crash(A);
    world.wipe(A);
    world.start(A);
    world.until(() => world.memberState(A) === 'active', 60_000);
    world.run(3_000);
    world.isolate(C);
    story.written(story.put('p', 'W', strict));
    expect([story.holds(A), story.holds(B)]).toEqual([
      ['V', 'W'],
      ['V', 'W'],
    ]);
  });
});

// @rule 13
describe('one that leaves and is taken for dead when its heir is read already', () => {
  it.each(['another pod of its name comes', 'an operator has another take its place'])(
    'is not stood in for by an empty disk when %s',
    (how) => {
      const story = new Story({ seed: 6, storage: 5 });
      const { world } = story;
      const key = must(
        Array.from({ length: 100 }, (_, i) => keyNamed(`k${i}`)).find((each) =>
          story.ownersOf(each).slice(1).includes('n1'),
        ),
        'a key of n1',
      );
      const [A = '', C = ''] = story.ownersOf(key).filter((name) => name !== 'n1');
      const context = story.written(story.put('p', 'V', { key, w: 3, sloppy: false }));
      for (const name of ['n6', 'n9']) {
        world.addStorage(name, name);
        world.start(name);
      }
      world.run(3_000);
      expect(world.operator.change('n1', { verb: 'replace', names: [A, 'n6'] })).toBeUndefined();
      expect(world.until(() => world.newest?.move?.phase === 'switching', 120_000)).toBeDefined();
      // They have not heard that n6 is read now, and go on reading A.
      const apart = [A, C, 'q'];
      const isTwin = how.startsWith('another pod');
      if (isTwin) world.addStorage('twin', A);
      world.partition(
        apart,
        [...world.storage, 'n6', 'n9', 'twin', 'p'].filter((name) => !apart.includes(name)),
      );
      world.run(60_000);
      if (isTwin) world.start('twin');
      else expect(world.operator.change('n1', { verb: 'replace', names: [A, 'n9'] })).toBeUndefined();
      world.run(20_000);
      expect(story.failed(story.put('p', 'W', { ...strict, key, context }))).toMatchObject({
        need: 2,
        got: 1,
      });
      expect(story.found(story.get('q', { ...strict, key })).values).toEqual(['V']);
      world.heal();
      expect(world.until(() => world.newest?.move === undefined, 200_000)).toBeDefined();
      expect(world.newest?.members.map(({ name, state }) => (state === 'active' ? name : state))).toEqual(
        ['n1', 'n2', 'n3', 'n4', 'n5', 'n6'].filter((name) => name !== A),
      );
    },
  );
});

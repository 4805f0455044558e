// A node can be replaced while it is still running behind a partition (rule 13). B, D and E are a majority,
// and give A's slot to a new disk. C has not heard of that, so q goes on reading from C and the old A.
//
// A write on B and the new disk would be invisible to those reads although R + W > N. The new disk therefore
// does not count for strict writes until every other owner knows of it.

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false, w: 2, r: 2, timeoutMs: 1_000 };

/** Writes V to A, B and C, then partitions A, C and q from the rest and from `alsoHere`. */
function partitionAAndC(story: Story, ...alsoHere: readonly string[]) {
  const { world, A, B, C, D, E } = story;
  const context = story.written(story.put('p', 'V', { w: 3, sloppy: false }));
  story.settle();
  world.partition([A, C, 'q'], [B, D, E, 'p', ...alsoHere]);
  world.run(60_000);
  return context;
}

// @rule 13
describe('a strict write while a partitioned member is replaced (rule 13)', () => {
  it('a strict write does not count a node that an operator put in place of a partitioned member', () => {
    const story = new Story({ seed: 6, storage: 5 });
    const { world, A, B } = story;
    world.addStorage('n9', 'n9');
    world.start('n9');
    world.run(3_000);
    const context = partitionAAndC(story, 'n9');
    expect(world.operator.change(B, { verb: 'replace', names: [A, 'n9'] })).toBeUndefined();
    world.run(5_000);
    expect(story.failed(story.put('p', 'W', { ...strict, context }))).toMatchObject({ need: 2, got: 1 });
    expect(story.found(story.get('q', strict)).values).toEqual(['V']);
  });

  it('a strict write does not count an empty disk that took over the name of a partitioned member', () => {
    const story = new Story({ seed: 7, storage: 5 });
    const { world, A, C } = story;
    const context = partitionAAndC(story);
    world.addStorage('twin', A);
    world.partition('twin', [A, C, 'q']);
    world.start('twin');
    world.run(20_000);
    expect(story.failed(story.put('p', 'W', { ...strict, context }))).toMatchObject({ need: 2, got: 1 });
    expect(story.found(story.get('q', strict)).values).toEqual(['V']);
  });

  it('a strict write counts the new disk once it is refilled, because every other owner knows of it by then', () => {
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
    expect(story.holds(A)).toEqual(['V', 'W']);
    expect(story.holds(B)).toEqual(['V', 'W']);
  });
});

// @rule 13
describe('a leaving member that is declared dead after reads have switched to its successor', () => {
  it.each(['another pod starts under its name', 'an operator replaces it'])(
    'a strict write does not count an empty disk for a partitioned leaving member when %s',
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
      // A, C and q have not heard that reads switched to n6, so q goes on reading from A.
      const minority = [A, C, 'q'];
      const isTwin = how.startsWith('another pod');
      if (isTwin) world.addStorage('twin', A);
      world.partition(
        minority,
        [...world.storage, 'n6', 'n9', 'twin', 'p'].filter((name) => !minority.includes(name)),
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

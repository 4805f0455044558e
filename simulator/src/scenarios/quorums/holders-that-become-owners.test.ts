import { must } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

// @rule 7
it('a write that only a holder of hints has is found also when the holder has come to own another slot (rule 7)', () => {
  const story = new Story({ seed: 1, storage: 4 });
  const { world, D } = story;
  const others = world.storage.filter((name) => name !== D);
  const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`)).filter(
    (key) => !story.ownersOf(key).includes(D),
  );
  world.partition(['p', D], others);
  world.run(4_000);
  const contexts = new Map(keys.map((key) => [key, story.written(story.put('p', 'X', { key, w: 1 }))]));
  // Nobody gets the hints while D takes over a part of the vnodes.
  world.tap({ from: D, kind: 'hintPage' }, 'drop');
  world.heal();
  world.run(4_000);
  expect(world.operator.change(D, { verb: 'weight', names: [D], weight: 3 })).toBeUndefined();
  expect(world.until(() => world.newest?.move?.phase === 'switching', 60_000)).toBeDefined();
  world.run(5_000);
  const ring = must(world.coordinator('q').ring, 'q knows the cluster');
  const moved = keys.filter((key) => ring.isOwner(vnodeOf(positionOf(key), ring.vnodes), D));
  expect(moved.length).toBeGreaterThan(5);
  for (const key of moved) {
    expect(story.found(story.get('q', { key })).values).toEqual(['X']);
    expect(story.found(story.get('q', { key, context: must(contexts.get(key), 'written') })).values).toEqual([
      'X',
    ]);
  }
});

/** Four, of which n1 leaves; how long that takes, when it was away for the writes or was there. */
function leaveMs(wasAway: boolean): number {
  const story = new Story({ seed: 1, storage: 4 });
  const { world } = story;
  const value = new Uint8Array(300_000).fill(65);
  if (wasAway) {
    world.crash('n1');
    world.run(5_000);
  }
  for (let i = 0; i < 60; i++) story.written(story.put('p', value, { key: keyNamed(`k${i}`), w: 3 }));
  const late = world.tap({ kind: 'hintPage' }, 'drop');
  if (wasAway) world.start('n1');
  world.run(3_000);
  expect(world.operator.change('n2', { verb: 'leave', names: ['n1'] })).toBeUndefined();
  late.stop();
  return must(
    world.until(() => world.newest?.members.length === 3, 300_000),
    'it leaves',
  );
}

// @rule 7
it('a change is hardly held up by hints that a node holds for what it is to own itself', () => {
  expect(leaveMs(true)).toBeLessThan(2 * leaveMs(false));
});

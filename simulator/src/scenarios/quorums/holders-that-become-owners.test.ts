// A membership change can make a fallback an owner of keys for which it still holds hints. Reads must keep
// finding those writes, and the hints must not stall the change (rule 7).

import { must } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

// @rule 7
it("a read finds a write that exists only in a hint after the hint's holder has become an owner of the key (rule 7)", () => {
  const story = new Story({ seed: 1, storage: 4 });
  const { world, D } = story;
  const others = world.storage.filter((name) => name !== D);
  const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`)).filter(
    (key) => !story.ownersOf(key).includes(D),
  );
  world.partition(['p', D], others);
  world.run(4_000);
  const contexts = new Map(keys.map((key) => [key, story.written(story.put('p', 'X', { key, w: 1 }))]));
  // No hint is delivered while D takes over some vnodes.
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

/**
 * Returns how long n1 takes to leave a cluster of four. With `wasAway` it missed the writes, so other nodes
 * hold hints for it.
 */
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
it('a leave takes less than twice as long when nodes hold hints for slots that they are about to own', () => {
  expect(leaveMs(true)).toBeLessThan(2 * leaveMs(false));
});

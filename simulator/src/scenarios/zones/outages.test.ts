// What saves messages while a zone is down must lose no write and no evidence.

import { must } from '@circlet/shared/assert.ts';
import { expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';
import { inThreeZones, nodesIn } from './traffic.ts';

/** Gives every fallback a hint of another vnode, for an owner of the story's key. */
function hintElsewhere(story: Story): void {
  const { world, A, fallbacks } = story;
  world.crash(A);
  for (let n = 0; fallbacks.some((name) => world.store(name).count('hints') === 0); n++) {
    const key = keyNamed(`other ${n}`);
    if (story.preferences(key) !== story.preferences(story.key)) story.written(story.put('p', 'V', { key }));
  }
  story.settle();
}

// @rule 7
// The first fallback has not reported its hint yet.
it.each(['last', 'first'])('a get finds a write that only the %s fallback has', (which) => {
  const story = new Story({ seed: 3, storage: 9, vnodes: 256 });
  const { world } = story;
  hintElsewhere(story);
  const holder = must(story.fallbacks.at(which === 'first' ? 0 : -1), 'a fallback');
  // The owners stay stale, because they get no hints either.
  world.tap({ kind: 'hintOffer' }, 'drop');
  world.partition(
    'q',
    world.storage.filter((name) => name !== holder),
  );
  world.run(8_000);
  story.written(story.put('q', 'X', { w: 1 }));
  world.run(which === 'first' ? 0 : 2_000);
  expect(story.found(story.get('p')).values).toEqual(['X']);
});

// @rule 6
it('a put that needs a hint for its quorum passes any number of full fallbacks', () => {
  const story = new Story({ seed: 3, storage: 9, vnodes: 256 });
  const { world, A, fallbacks } = story;
  world.crash(A);
  story.settle();
  const refusals = world.tap({ kind: 'refused' }, 'watch');
  // The coordinator learns of a full disk only by a refusal or the next heartbeat.
  for (const name of fallbacks.slice(0, -1)) world.leaveRoomFor(name, 'deletes');
  story.written(story.put('p', 'X', { w: 3 }));
  expect(refusals.seen).toBe(fallbacks.length - 1);
  expect(story.holds(must(fallbacks.at(-1), 'a fallback'))).toEqual(['X']);
});

// @rule 39
it.each([4, 5, 6])(
  'a node on a disk from its second %i notices that at once, although the largest zone is down',
  (seconds) => {
    // Most nodes are in z1, and are neighbours by name, so plain turns would often reach only those.
    const story = inThreeZones(18, {
      zoneOf: (pod) => ({ n1: 'z2', n10: 'z2', n11: 'z3' })[pod] ?? 'z1',
      vnodes: 16,
    });
    const { world, A } = story;
    for (let i = 0; i < seconds; i++) {
      story.written(story.put('p', 'V'));
      world.run(1_000);
    }
    const marks = world.tap({ from: A, kind: 'diskMark' }, 'watch');
    const snapshot = world.cloneDisk(A);
    story.written(story.put('p', 'V', { w: 3 }));
    world.until(() => marks.frames.length > 0, 2_000);
    world.run(10);
    expect(marks.frames).toHaveLength(6);
    for (const name of new Set([A, ...nodesIn(world, 'z1')])) world.crash(name);
    world.replaceDisk(A, snapshot);
    world.start(A);
    world.until(() => world.node(A).readiness.ready, 10_000);
    expect(world.node(A).isRefilling).toBe(true);
  },
);

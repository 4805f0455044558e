// A move can make a fallback an owner of keys for which it still holds hints (rule 10). Here n4 gains weight
// while it holds hints, so it has two roles for one key. It must not count as two copies, and its old hint
// must not hide its newer row.

import { must } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false };
const all = Array.from({ length: 120 }, (_, i) => keyNamed(`k${i}`));

// @rule 10
describe('a fallback that becomes an owner of keys that it holds hints for (rule 10)', () => {
  // The move must not finish while the hints are undelivered: the old owners would drop their rows, and leave
  // n4's disk with every copy of some writes.
  it.each([2, 3])(
    'a write survives when a hint holder that became its owner loses its disk during the move (N=%i)',
    (replicas) => {
      const story = new Story({ seed: 1, storage: 4, replicas });
      const { world } = story;
      const away = replicas === 2 ? ['n1'] : ['n1', 'n2'];
      const keys = all.filter(
        (key) =>
          !story.ownersOf(key).includes('n4') && away.every((each) => story.ownersOf(key).includes(each)),
      );
      for (const node of away) world.crash(node);
      world.run(5_000);
      for (const key of keys) story.written(story.put('p', 'V', { key, w: 2 }));
      const undelivered = world.tap({ from: 'n4', kind: 'hintPage' }, 'drop');
      for (const node of away) world.start(node);
      world.run(100);
      expect(world.operator.change('n3', { verb: 'weight', names: ['n4'], weight: 3 })).toBeUndefined();
      world.run(30_000);
      expect(world.newest?.move?.phase).toBe('switching');
      world.crash('n4');
      world.wipe('n4');
      undelivered.stop();
      world.start('n4');
      expect(world.until(() => world.memberState('n4') === 'refilling', 120_000)).toBeDefined();
      expect(world.until(() => world.memberState('n4') === 'active', 300_000)).toBeDefined();
      world.run(20_000);
      for (const key of keys)
        expect(story.found(story.get('q', { key, r: replicas, ...strict })).values).toEqual(['V']);
    },
  );

  it('a transition replica does not serve a stale hint of a key whose tombstone it holds in a row', () => {
    const story = new Story({ seed: 1, storage: 4 });
    const { world } = story;
    const others = all.filter((key) => !story.ownersOf(key).includes('n4'));
    world.crash('n1');
    world.run(5_000);
    for (const key of others) story.written(story.put('p', 'X', { key }));
    expect(world.operator.change('n3', { verb: 'weight', names: ['n4'], weight: 3 })).toBeUndefined();
    world.run(20_000);
    const ring = must(world.coordinator('q').ring, 'q knows the cluster');
    const keys = others.filter((key) =>
      ring.transitionReplicas(vnodeOf(positionOf(key), ring.vnodes)).includes('n4'),
    );
    expect(keys.length).toBeGreaterThan(0);
    for (const key of keys) {
      const { context } = story.found(story.get('p', { key }));
      story.written(story.remove('p', { key, context }));
    }
    world.run(5_000);
    for (const node of ['n2', 'n3']) world.crash(node);
    world.run(5_000);
    for (const key of keys) expect(story.response(story.get('q', { key })).kind).toBe('failed');
  });
});

/** n7 replaces an owner of the key, and gets its writes only as hints. */
function replacingAnOwner() {
  const story = new Story({ seed: 1, storage: 7, spares: 1 });
  const { world, A, B } = story;
  world.run(3_000);
  world.tap({ to: 'n7', kind: ['refillResponse', 'merge'] }, 'drop');
  expect(world.operator.change(B, { verb: 'replace', names: [A, 'n7'] })).toBeUndefined();
  world.run(3_000);
  const putWithHint = () => story.written(story.put('p', 'V', { w: 3, timeoutMs: 400 }));
  return { story, world, putWithHint };
}

// @rule 10
it('a holder is not ready while a new owner lacks a hint, although that owner has just fetched the earlier ones', () => {
  const { story, world, putWithHint } = replacingAnOwner();
  putWithHint();
  story.untilDrained();
  world.tap({ to: 'n7', kind: 'hintPage' }, 'drop');
  putWithHint();
  const holders = world.storage.filter((node) => story.row(node, 'hints') !== undefined);
  const reports = [true, false].map((isDone) =>
    world.tap(
      { from: holders, where: (message) => message.kind === 'moved' && message.isDone === isDone },
      'watch',
    ),
  );
  world.run(3_000);
  expect(reports.map(({ seen }) => seen)).toEqual([0, 3]);
});

// @rule 10
it('a holder that was off the bus is not ready until the new owner has fetched the hints of that time', () => {
  const { story, world, putWithHint } = replacingAnOwner();
  // After this many passes, n7 counts as keeping up.
  for (let pass = 0; pass < 8; pass++) {
    putWithHint();
    story.untilDrained();
  }
  world.tap({ to: 'n7', kind: 'hintPage' }, 'drop');
  putWithHint();
  const holders = world.storage.filter((node) => story.row(node, 'hints') !== undefined);
  for (const holder of holders) world.bus.unplug(holder);
  world.run(5_000);
  const reports = world.tap({ from: holders, kind: 'moved' }, 'watch');
  const ready = world.tap(
    { from: holders, where: (message) => message.kind === 'moved' && message.isDone },
    'watch',
  );
  for (const holder of holders) world.bus.plug(holder);
  world.run(3_000);
  expect(reports.seen).toBeGreaterThan(0);
  expect(ready.seen).toBe(0);
});

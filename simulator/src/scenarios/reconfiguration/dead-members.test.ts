// Membership changes that involve dead nodes (rule 10). A change must not start if it would wait forever for
// a dead member, and a joining node that dies must not take write availability from keys whose old owners are
// healthy.

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

/** Returns a cluster of `storage` members, with `newPods` running beside it as non-members. */
function storyWith(storage: number, ...newPods: readonly string[]): Story {
  return storyOf({ storage }, ...newPods);
}

function storyOf(size: { storage: number; replicas?: number }, ...newPods: readonly string[]): Story {
  const story = new Story({ seed: 16, ...size });
  const { world } = story;
  for (const name of newPods) {
    world.addStorage(name, name);
    world.start(name);
  }
  world.run(3_000);
  return story;
}

/** A change that treated a dead member as alive would wait forever for it to hand over its data. */
// @rule 10
describe('a member that is down (rule 10)', () => {
  it('a dead member can be replaced only after the other members have declared it down', () => {
    const { world } = storyWith(3, 'n9');
    const replace = () => world.operator.change('n1', { verb: 'replace', names: ['n2', 'n9'] });
    world.crash('n2');
    world.run(4_000);
    expect(replace()).toMatch(/^n2 does not answer, .*try again in a few seconds/);
    expect(world.newest?.epoch).toBe(1);
    world.run(10_000);
    expect(replace()).toBeUndefined();
    world.run(30_000);
    expect(world.newest?.members.map(({ name, state }) => `${name} ${state}`)).toEqual([
      'n1 active',
      'n3 active',
      'n9 active',
    ]);
  });

  it('a leave is refused while the leaving member is down', () => {
    const { world } = storyWith(4);
    world.crash('n2');
    world.run(20_000);
    const leave = () => world.operator.change('n1', { verb: 'leave', names: ['n2'] });
    expect(leave()).toMatch(/^n2 is down, .*: start it or, if it is dead for good, use remove or replace/);
    // A node that has just restarted has no confirmed status for n2 yet.
    world.restart('n1');
    world.run(500);
    expect(leave()).toMatch(/^n2 does not answer, .*try again in a few seconds/);
    world.start('n2');
    world.run(5_000);
    expect(leave()).toBeUndefined();
    expect(world.until(() => world.newest?.members.length === 3, 60_000)).toBeDefined();
  });
});

/** Writes 60 keys and returns how many writes failed. */
function failedWrites(story: Story, sloppy: boolean, w = 2): number {
  const calls = Array.from({ length: 60 }, (_, i) =>
    story.put('p', 'v', { key: keyNamed(`k${i}`), sloppy, w }),
  );
  return calls.filter((call) => story.response(call).kind !== 'written').length;
}

// @rule 10
describe('two nodes that both die while joining a cluster of three (rule 10)', () => {
  it.each(['filling', 'switching'] as const)(
    'no write fails when two joining nodes die in phase %s, since the old owners are all up',
    (phase) => {
      const story = storyWith(3, 'n4', 'n5');
      const { world } = story;
      const slow = world.tap({ kind: 'refillResponse' }, phase === 'filling' ? 'drop' : 'watch');
      expect(world.operator.change('n1', { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
      expect(world.until(() => world.newest?.move?.phase === phase, 60_000)).toBeDefined();
      for (const name of ['n4', 'n5']) world.crash(name);
      for (const forMs of [0, 20_000]) {
        world.run(forMs);
        expect(failedWrites(story, true)).toBe(0);
        expect(failedWrites(story, false)).toBe(0);
      }
      expect(world.newest?.move?.phase).toBe(phase);
      slow.stop();
      for (const name of ['n4', 'n5']) world.start(name);
      expect(world.until(() => world.newest?.move === undefined, 120_000)).toBeDefined();
      expect(world.newest?.members).toHaveLength(5);
    },
  );

  // After the first wave both nodes own keys, so some keys have two of three owners down, as they would after
  // the change.
  it('fallbacks cover for two joining nodes that die in a later wave, and a cancel keeps the first wave', () => {
    const story = storyWith(3, 'n4', 'n5');
    const { world } = story;
    expect(world.operator.change('n1', { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
    const since = world.newest?.epoch ?? 0;
    const isLater = () => world.newest?.move?.phase === 'filling' && world.newest.epoch > since;
    expect(world.until(isLater, 120_000)).toBeDefined();
    for (const name of ['n4', 'n5']) world.crash(name);
    world.run(20_000);
    expect(isLater()).toBe(true);
    expect(failedWrites(story, true)).toBe(0);
    expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toBeUndefined();
    world.run(5_000);
    expect(failedWrites(story, true)).toBe(0);
    expect(failedWrites(story, false)).toBe(0);
    expect(world.newest?.members.map(({ name, state }) => `${name} ${state}`)).toEqual(
      ['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => `${name} active`),
    );
  });
});

// With one or two replicas, a majority is all of them.
// @rule 10
describe('a joining node that dies while it is filled', () => {
  it.each([
    ['blocks w=2 of two replicas if there is no fallback', { storage: 2, replicas: 2 }, 2, false],
    ['does not block w=1 of two replicas', { storage: 2, replicas: 2 }, 1, true],
    [
      'does not block w=2 of two replicas if a third member is a fallback',
      { storage: 3, replicas: 2 },
      2,
      true,
    ],
    ['blocks writes to a single replica if there is no fallback', { storage: 1, replicas: 1 }, 1, false],
    [
      'does not block writes to a single replica if another member is a fallback',
      { storage: 2, replicas: 1 },
      1,
      true,
    ],
  ])('a dead joining node %s', (_, size, w, takesAll) => {
    const story = storyOf(size, 'n4');
    const { world } = story;
    const slow = world.tap({ kind: 'refillResponse' }, 'drop');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.crash('n4');
    world.run(20_000);
    expect(failedWrites(story, true, w) === 0).toBe(takesAll);
    slow.stop();
    world.start('n4');
    expect(world.until(() => world.newest?.move === undefined, 120_000)).toBeDefined();
    expect(failedWrites(story, true, w)).toBe(0);
  });
});

// @rule 11
it('a member whose removal is undecided keeps its disk and serves, if another disk is lost meanwhile', () => {
  const story = storyWith(4);
  const { world, A, B, C } = story;
  story.written(story.put('p', 'V', { w: 3 }));
  world.crash(A);
  world.run(20_000);
  const interrupted = world.tap({ to: [B, C], kind: 'epochAccept' }, 'drop');
  const removal = { verb: 'remove', names: [A], weight: 0 } as const;
  world.operator.sendChange(story.D, { ...removal, commits: undefined }, ({ digest }) =>
    world.operator.sendChange(story.D, { ...removal, commits: digest }, () => undefined),
  );
  expect(world.until(() => interrupted.seen > 0, 5_000)).toBeDefined();
  world.crash(B);
  world.wipe(B);
  interrupted.stop();
  interrupted.replay();
  world.run(3_000);
  for (const node of [A, B]) world.start(node);
  world.run(60_000);
  expect(world.newest?.epoch).toBe(1);
  const { values, context } = story.found(story.get('p'));
  expect(values).toEqual(['V']);
  story.written(story.put('p', 'W', { context }));
});

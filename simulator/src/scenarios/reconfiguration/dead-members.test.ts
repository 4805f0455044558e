import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

/** A cluster beside which pods run that are in no topology. */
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

/** What is begun with a dead member as if it lived waits for it for ever: it was to hand over what it has. */
// @rule 10
describe('a member that is down (rule 10)', () => {
  it('is not replaced before the others have given it up, and then in one step', () => {
    const { world } = storyWith(3, 'n9');
    const replace = () => world.operator.change('n1', { verb: 'replace', names: ['n2', 'n9'] });
    world.crash('n2');
    world.run(4_000);
    expect(replace()).toMatch(/^n2 does not answer, .*ask again in some seconds/);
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

  it('is not asked to leave', () => {
    const { world } = storyWith(4);
    world.crash('n2');
    world.run(20_000);
    const leave = () => world.operator.change('n1', { verb: 'leave', names: ['n2'] });
    expect(leave()).toMatch(/^n2 is down, .*: start it, or replace it/);
    // One that has just started has nobody's word for it yet.
    world.restart('n1');
    world.run(500);
    expect(leave()).toMatch(/^n2 does not answer, .*ask again in some seconds/);
    world.start('n2');
    world.run(5_000);
    expect(leave()).toBeUndefined();
    expect(world.until(() => world.newest?.members.length === 3, 60_000)).toBeDefined();
  });
});

/** How many of 60 keys take no write. */
function refused(story: Story, sloppy: boolean, w = 2): number {
  const calls = Array.from({ length: 60 }, (_, i) =>
    story.put('p', 'v', { key: keyNamed(`k${i}`), sloppy, w }),
  );
  return calls.filter((call) => story.response(call).kind !== 'written').length;
}

// @rule 10
describe('two that join three and die both (rule 10)', () => {
  it.each(['filling', 'switching'] as const)(
    'while they are %s take no key from those who write, whose old owners are all there',
    (phase) => {
      const story = storyWith(3, 'n4', 'n5');
      const { world } = story;
      const slow = world.tap({ kind: 'refillResponse' }, phase === 'filling' ? 'drop' : 'watch');
      expect(world.operator.change('n1', { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
      expect(world.until(() => world.newest?.move?.phase === phase, 60_000)).toBeDefined();
      for (const name of ['n4', 'n5']) world.crash(name);
      for (const forMs of [0, 20_000]) {
        world.run(forMs);
        expect([refused(story, true), refused(story, false)]).toEqual([0, 0]);
      }
      expect(world.newest?.move?.phase).toBe(phase);
      slow.stop();
      for (const name of ['n4', 'n5']) world.start(name);
      expect(world.until(() => world.newest?.move === undefined, 120_000)).toBeDefined();
      expect(world.newest?.members).toHaveLength(5);
    },
  );

  // By then both own keys: two of three owners are down, as they would be after the change.
  it('in a later wave leave others to stand in for them, and a cancel keeps what the first has moved', () => {
    const story = storyWith(3, 'n4', 'n5');
    const { world } = story;
    expect(world.operator.change('n1', { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
    const since = world.newest?.epoch ?? 0;
    const isLater = () => world.newest?.move?.phase === 'filling' && world.newest.epoch > since;
    expect(world.until(isLater, 120_000)).toBeDefined();
    for (const name of ['n4', 'n5']) world.crash(name);
    world.run(20_000);
    expect(isLater()).toBe(true);
    expect(refused(story, true)).toBe(0);
    expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toBeUndefined();
    world.run(5_000);
    expect([refused(story, true), refused(story, false)]).toEqual([0, 0]);
    expect(world.newest?.members.map(({ name, state }) => `${name} ${state}`)).toEqual(
      ['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => `${name} active`),
    );
  });
});

// A majority of one or two copies is all of them.
// @rule 10
describe('one that joins and dies while it is filled', () => {
  it.each([
    ['holds up w=2 of two copies when nobody can stand in', { storage: 2, replicas: 2 }, 2, false],
    ['does not hold up w=1 of two copies', { storage: 2, replicas: 2 }, 1, true],
    ['holds up nothing of two copies when a third member can stand in', { storage: 3, replicas: 2 }, 2, true],
    ['holds up a sole copy when nobody can stand in', { storage: 1, replicas: 1 }, 1, false],
    ['holds up no sole copy when another member can stand in', { storage: 2, replicas: 1 }, 1, true],
  ])('%s', (_, size, w, takesAll) => {
    const story = storyOf(size, 'n4');
    const { world } = story;
    const slow = world.tap({ kind: 'refillResponse' }, 'drop');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.crash('n4');
    world.run(20_000);
    expect(refused(story, true, w) === 0).toBe(takesAll);
    slow.stop();
    world.start('n4');
    expect(world.until(() => world.newest?.move === undefined, 120_000)).toBeDefined();
    expect(refused(story, true, w)).toBe(0);
  });
});

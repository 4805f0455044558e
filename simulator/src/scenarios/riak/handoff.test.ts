import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const filler = 'x'.repeat(20_000);
const keys = Array.from({ length: 300 }, (_, i) => keyNamed(`key ${i}`));
const beginsWith = (value: string) => (held: string) => held.startsWith(`${value} `);

/** Megabytes of hints for A, which is dead: each of the others holds several pages of them. */
function hinted(seed: number) {
  const story = new Story({ seed, storage: 4 });
  const { world, A } = story;
  world.crash(A);
  world.run(3_000);
  const puts = keys.map((key, i) => story.put('p', `${i} ${filler}`, { key, w: 3 }));
  for (const put of puts) story.written(put);
  story.settle();
  const owed = keys.filter((key) => story.ownersOf(key).includes(A));
  expect(owed.length).toBeGreaterThan(200);
  expect(story.hints()).toBe(owed.length);
  return { story, owed };
}

/** A has of every key exactly the value that was written. */
function expectAll(story: Story, owed: readonly (typeof keys)[0][]): void {
  expect(story.hints()).toBe(0);
  for (const key of owed) {
    expect(story.holds(story.A, key).filter(beginsWith(String(keys.indexOf(key))))).toHaveLength(1);
    expect(story.ownersAgree(key)).toBe(true);
  }
}

describe('a handoff of many keys', () => {
  for (const [who, point] of [
    ['owner', 'beforeCommit'],
    ['owner', 'afterCommit'],
    ['holder', 'beforeCommit'],
    ['holder', 'afterCommit'],
  ] as const) {
    // verify_handoff, with its delayed folds: all keys arrive, though one side dies in the middle of it, again and again.
    it(`that is slow, and whose ${who} dies ${point === 'beforeCommit' ? 'before' : 'after'} its commit, is complete in the end`, () => {
      const { story, owed } = hinted(1);
      const { world, A, D } = story;
      world.tap({ kind: 'hintPage' }, { delayMs: 150 });
      world.restart(A);
      const [victim, kind] = who === 'owner' ? ([A, 'hintPage'] as const) : ([D, 'hintAck'] as const);
      for (let deaths = 0; deaths < 3; deaths++) {
        world.crashOn(victim, { kind }, point);
        expect(world.until(() => !world.isRunning(victim), 20_000)).toBeDefined();
        expect(world.store(D).count('hints')).toBeGreaterThan(0);
        world.restart(victim);
      }
      world.run(3_000);
      story.untilDrained();
      expectAll(story, owed);
      expect(world.alarms).toEqual([]);
    });
  }

  // verify_handoff: what is written to the keys meanwhile is not undone by what is on its way.
  it('leaves alone what is written to its keys meanwhile', () => {
    const { story, owed } = hinted(2);
    const { world, A } = story;
    const pages = world.tap({ kind: 'hintPage' }, 'hold');
    world.restart(A);
    world.until(() => pages.seen > 0, 10_000);
    world.run(1_000);
    const rewritten = owed.slice(0, 50);
    for (const key of rewritten) {
      const { context } = story.found(story.get('q', { key }));
      story.written(story.put('q', 'again', { key, context, w: 3 }));
    }
    pages.release();
    story.untilDrained();
    for (const key of rewritten) expect(story.holds(A, key)).toEqual(['again']);
    expectAll(story, owed.slice(50));
  });

  // riak_kv issue #847: a handoff that failed was never begun again.
  it('that came to nothing for a minute is begun again by itself', () => {
    const { story, owed } = hinted(3);
    const { world, A } = story;
    const pages = world.tap({ kind: 'hintPage' }, 'drop');
    world.restart(A);
    world.run(60_000);
    // It was tried, and not all the time.
    expect(pages.seen).toBeGreaterThan(10);
    expect(pages.seen).toBeLessThan(100);
    expect(story.hints()).toBe(owed.length);
    pages.stop();
    expect(story.untilDrained()).toBeLessThan(5_000);
    expectAll(story, owed);
  });
});

describe('a put that is led twice while a handoff is under way', () => {
  // riak_kv issue #1046: a put that was forwarded during handoff was coordinated twice, and left false siblings.
  it('is one write: by a fallback whose answer is lost, and by an owner before that hint comes in', () => {
    const story = new Story({ seed: 4 });
    const { world, A, D } = story;
    for (const owner of story.owners) world.crash(owner);
    world.run(3_000);
    const lost = world.tap({ to: 'p', kind: 'leadReply' }, 'drop');
    story.put('p', 'X', { idempotencyKey: 'order-7' });
    world.until(() => lost.seen > 0, 1_000);
    world.crash('p');
    expect(story.holds(D)).toEqual(['X']);
    const pages = world.tap({ kind: 'hintPage' }, 'hold');
    for (const owner of story.owners) world.restart(owner);
    world.until(() => world.usable('q').length === 5, 10_000);
    const context = story.written(story.put('q', 'X', { idempotencyKey: 'order-7', w: 3 }));
    const read = story.found(story.get('q', { r: 3 }));
    expect(read.values).toEqual(['X']);
    // It is replaced by somebody who saw only the second of its two dots.
    story.written(story.put('q', 'Y', { context, w: 3 }));
    expect(story.holds(A)).toEqual(['Y']);
    pages.release();
    story.untilDrained();
    for (const owner of story.owners) expect(story.holds(owner)).toEqual(['Y']);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y']);
  });
});

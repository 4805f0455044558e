// Riak's cases about handoff: a large handoff completes through crashes and lost messages, undoes no newer
// write, and creates no false siblings.

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const filler = 'x'.repeat(40_000);
const keys = Array.from({ length: 300 }, (_, i) => keyNamed(`key ${i}`));
const beginsWith = (value: string) => (held: string) => held.startsWith(`${value} `);

/** Returns a cluster in which A is down, and each other node holds several pages of hints for it. */
function clusterWithHints(seed: number) {
  const story = new Story({ seed, storage: 4 });
  const { world, A } = story;
  world.crash(A);
  world.run(3_000);
  const puts = keys.map((key, i) => story.put('p', `${i} ${filler}`, { key, w: 3 }));
  for (const put of puts) story.written(put);
  story.settle();
  const hinted = keys.filter((key) => story.ownersOf(key).includes(A));
  expect(hinted.length).toBeGreaterThan(200);
  expect(story.hints()).toBe(hinted.length);
  return { story, hinted };
}

/** Checks that no hints are left, and that A has exactly the written value of each key. */
function expectAll(story: Story, hinted: readonly (typeof keys)[0][]): void {
  expect(story.hints()).toBe(0);
  for (const key of hinted) {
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
    // verify_handoff, with its delayed folds: all keys arrive although one side crashes repeatedly.
    it(`a slow handoff completes although its ${who} repeatedly crashes ${point === 'beforeCommit' ? 'before' : 'after'} a commit`, () => {
      const { story, hinted } = clusterWithHints(1);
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
      expectAll(story, hinted);
      expect(world.alarms).toEqual([]);
    });
  }

  // verify_handoff: data in transit does not undo writes made in the meantime.
  it('a handoff does not undo writes that are made to its keys meanwhile', () => {
    const { story, hinted } = clusterWithHints(2);
    const { world, A } = story;
    const pages = world.tap({ kind: 'hintPage' }, 'hold');
    world.restart(A);
    world.until(() => pages.seen > 0, 10_000);
    world.run(1_000);
    const rewritten = hinted.slice(0, 50);
    for (const key of rewritten) {
      const { context } = story.found(story.get('q', { key }));
      story.written(story.put('q', 'again', { key, context, w: 3 }));
    }
    pages.release();
    story.untilDrained();
    for (const key of rewritten) expect(story.holds(A, key)).toEqual(['again']);
    expectAll(story, hinted.slice(50));
  });

  // riak_kv issue #847: a failed handoff was never restarted.
  it('a handoff that has failed for a minute resumes by itself', () => {
    const { story, hinted } = clusterWithHints(3);
    const { world, A } = story;
    const pages = world.tap({ kind: 'hintPage' }, 'drop');
    world.restart(A);
    world.run(60_000);
    // The handoff was retried, at a limited rate.
    expect(pages.seen).toBeGreaterThan(10);
    expect(pages.seen).toBeLessThan(100);
    expect(story.hints()).toBe(hinted.length);
    pages.stop();
    expect(story.untilDrained()).toBeLessThan(5_000);
    expectAll(story, hinted);
  });
});

describe('a put that is led twice while a handoff is under way', () => {
  // riak_kv issue #1046: a put that was forwarded during handoff was coordinated twice, and left false siblings.
  it('a put that a fallback led and an owner led again is one sibling, and the late hint does not bring it back', () => {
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
    // A client that saw only the second of the two dots replaces the write.
    story.written(story.put('q', 'Y', { context, w: 3 }));
    expect(story.holds(A)).toEqual(['Y']);
    pages.release();
    story.untilDrained();
    for (const owner of story.owners) expect(story.holds(owner)).toEqual(['Y']);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y']);
  });
});

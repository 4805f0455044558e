// A context covers exactly the writes that its client has seen (design principle 4). If it covered more, the
// next put would destroy a value unseen; if it covered less, replaced values would remain as false siblings.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

describe('what a context covers', () => {
  it('the context of a retried put does not cover other siblings that its lead holds', () => {
    const story = new Story({ seed: 3 });
    const { world } = story;
    const replies = world.tap({ to: 'p', kind: 'leadReply', times: 1 }, 'drop');
    const first = story.put('p', 'X', { idempotencyKey: 'k' });
    world.until(() => replies.seen === 1, 1_000);
    world.crash('p');
    story.written(story.put('q', 'beside'));
    const context = story.written(story.put('q', 'X', { idempotencyKey: 'k' }));
    story.written(story.put('q', 'Y', { context }));
    expect(first.isDone).toBe(false);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y', 'beside']);
  });

  it('the context of a delete without a context covers its tombstone, and no later write', () => {
    const story = new Story({ seed: 4 });
    story.written(story.put('p', 'X'));
    const context = story.written(story.remove('p'));
    story.written(story.put('q', 'beside'));
    story.written(story.put('p', 'Y', { context }));
    const found = story.found(story.get('q', { r: 3 }));
    expect(found).toMatchObject({ values: ['Y', 'beside'], tombstones: 0 });
  });

  // @rule 17
  it('a put with the context of a delete also replaces the values that the delete had seen', () => {
    const story = new Story({ seed: 6 });
    const { world, C } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    // The delete never reaches C, so only Y's own context can remove X there.
    world.tap({ to: C, kind: 'merge', times: 1 }, 'drop');
    const removed = story.written(story.remove('q', { context }));
    expect(story.holds(C)).toEqual(['X']);
    story.written(story.put('p', 'Y', { context: removed }));
    story.settle(100);
    expect(story.holds(C)).toEqual(['Y']);
  });

  it('a context stays small while a client keeps writing with the context of its last write', () => {
    const story = new Story({ seed: 5 });
    let context = story.written(story.put('p', '0', { idempotencyKey: '0' }));
    for (let i = 1; i <= 600; i++) {
      const keyed = i % 2 === 0 ? { idempotencyKey: String(i) } : {};
      context = story.written(story.put('p', String(i), { context, ...keyed }));
    }
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['600']);
    expect(context.history.actors).toHaveLength(1);
    expect(context.writes.length).toBeLessThan(260);
  });
});

describe('the context of a retry whose write is already superseded', () => {
  it('the context of a superseded retry removes no unseen value while the superseding write is on one owner and in hints', () => {
    const story = new Story({ seed: 1 });
    const { world, A, B, C } = story;
    const strict = { sloppy: false };
    const x = { idempotencyKey: 'i' };
    story.written(story.put('p', 'X', { ...x, ...strict, w: 3 }));
    story.written(story.put('q', 'Z', { ...strict, w: 3 }));
    story.settle();
    const seen = story.found(story.get('q', { r: 3 }));
    expect(seen.values).toEqual(['X', 'Z']);
    // W supersedes both. It reaches only A, and fallbacks that cannot deliver their hints.
    const hints = world.tap({ kind: 'hintPage' }, 'drop');
    const lost = world.tap({ from: ['p', 'q'], to: [B, C], kind: 'merge' }, 'drop');
    story.put('q', 'W', { context: seen.context, ...strict, w: 1 });
    story.settle(6_000);
    lost.stop();
    expect(story.holds(A)).toEqual(['W']);
    expect(story.holds(B)).toEqual(['X', 'Z']);
    expect(story.holds(C)).toEqual(['X', 'Z']);
    // X's client retries through a coordinator that cannot reach B and C, so A and the fallbacks acknowledge.
    world.partition('p', [B, C]);
    world.run(3_000);
    const context = story.written(story.put('p', 'X', x));
    world.heal();
    // The client writes P with the retry's context while A is unreachable and the hints are still
    // undelivered.
    world.isolate(A);
    world.run(3_000);
    story.written(story.put('q', 'P', { context, ...strict }));
    story.settle(1_000);
    // W is on neither B nor C. Had P's context covered Z, the read would return neither Z nor the write that
    // replaced it.
    const { values } = story.found(story.get('q', strict));
    hints.stop();
    expect(values.includes('Z') || values.includes('W')).toBe(true);
  });

  it('the context of a superseded retry removes no unseen value when the superseding write is lost with a disk', () => {
    const story = new Story({ seed: 2, storage: 3 });
    const { world, A, B, C } = story;
    const x = { idempotencyKey: 'i' };
    story.written(story.put('p', 'X', { ...x, w: 3 }));
    story.written(story.put('q', 'Z', { w: 3 }));
    story.settle();
    const seen = story.found(story.get('q', { r: 3 }));
    const lost = world.tap({ from: ['p', 'q'], to: [B, C], kind: 'merge' }, 'drop');
    story.put('q', 'W', { context: seen.context, w: 1 });
    story.settle(6_000);
    const context = story.written(story.put('p', 'X', { ...x, w: 1 }));
    story.settle(6_000);
    lost.stop();
    // A never returns, and it had the only copy of W.
    world.crash(A);
    world.run(3_000);
    expect(story.holds(B)).toEqual(['X', 'Z']);
    expect(story.holds(C)).toEqual(['X', 'Z']);
    story.written(story.put('q', 'P', { context }));
    story.settle();
    // No surviving write has seen Z, so Z must remain.
    expect([...story.holds(B), ...story.holds(C)]).toContain('Z');
  });
});

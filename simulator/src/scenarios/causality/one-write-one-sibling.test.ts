// Retries by a client or a coordinator can give one write several dots. The write id makes them one sibling,
// which is superseded as a whole (rules 1, 2 and 14).

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

// @rule 2
describe('retries of one write (rules 2 and 14)', () => {
  it('a retry led by a replica that missed the first attempt leaves one sibling with two dots', () => {
    const story = new Story({ seed: 2 });
    const { world, A } = story;
    world.partition(
      'p',
      world.storage.filter((node) => node !== A),
    );
    const first = story.put('p', 'X', { idempotencyKey: 'order-7', timeoutMs: 500 });
    expect(story.failed(first)).toMatchObject({ outcome: 'unknown' });
    world.partition('q', A);
    world.run(3_000);
    story.written(story.put('q', 'X', { idempotencyKey: 'order-7' }));
    world.heal();
    story.untilDrained();
    world.run(3_000);
    const read = story.found(story.get('q', { r: 3 }));
    expect(read.values).toEqual(['X']);
    story.settle();
    expect(story.stateAt(A)?.siblings[0]?.dots).toHaveLength(2);
    expect(story.ownersAgree()).toBe(true);
  });

  it('different bodies under one idempotency key on two sides of a partition become two siblings, and neither is lost', () => {
    const story = new Story({ seed: 4 });
    const { world, A, B, C, D, E } = story;
    world.partition([A, 'p', D], [B, C, E, 'q']);
    world.run(3_000);
    story.written(story.put('p', 'X', { idempotencyKey: 'order-7' }));
    story.written(story.put('q', 'Y', { idempotencyKey: 'order-7' }));
    world.heal();
    world.run(3_000);
    story.untilDrained();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['X', 'Y']);
  });

  // @rule 14
  it('when a slow lead is hedged, both attempts count towards W and the context covers both dots', () => {
    const story = new Story({ seed: 5 });
    const { world, A, B, C } = story;
    // A commits, but its reply is delayed, so B leads too. A, B and C meet W=3 with two different dots.
    const late = world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'hold');
    const put = story.put('p', 'X', { w: 3, sloppy: false, timeoutMs: 2_000 });
    world.until(() => story.holds(C).length > 0, 2_000);
    expect(put.isDone).toBe(false);
    late.release();
    const context = story.written(put);
    // Every dot that arrived before the response is in the context (rule 14).
    const dots = [A, B].map((node) => story.stateAt(node)?.siblings[0]?.dots[0]);
    for (const dot of dots) expect(context.history.actors).toContain(dot?.actor);
    expect(context.writes).toMatchObject([{ singleAttempt: false }]);

    const read = story.found(story.get('q', { r: 3 }));
    expect(read.values).toEqual(['X']);
    story.settle();
    expect(story.stateAt(B)?.siblings[0]?.dots).toHaveLength(2);
    story.written(story.put('q', 'Y', { context }));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
  });

  it('a read with the context of a hedged write succeeds although the lead of one attempt has crashed', () => {
    const story = new Story({ seed: 6, storage: 3 });
    const { world, A, B, C } = story;
    const late = world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'hold');
    const put = story.put('p', 'X', { w: 3, timeoutMs: 2_000 });
    world.until(() => story.holds(C).length > 0, 2_000);
    late.release();
    const context = story.written(put);
    expect(context.history.actors).toHaveLength(2);
    world.run(10);
    world.crash(A);
    world.run(3_000);
    expect(story.holds(B)).toEqual(['X']);
    expect(story.holds(C)).toEqual(['X']);
    expect(story.found(story.get('q', { context })).values).toEqual(['X']);
  });
});

// A client may retry a write under its Idempotency-Key any number of times. Each retry can mint another dot
// on a fallback. These scenarios show that this blocks no handoff, leaks no memory and keeps contexts small.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

// @rule 14
describe('a write that is retried many times under its Idempotency-Key', () => {
  /**
   * p reaches only the fallbacks, and they reach the owners. Each retry's hint is delivered before the next
   * retry, which mints a new dot.
   */
  it("70 retries of one write on fallbacks block neither the handoff of a later write nor a fallback's leave", () => {
    const story = new Story({ seed: 1, storage: 5 });
    const { world, A, B, C, D } = story;
    world.partition(['p'], [A, B, C]);
    world.run(4_000);
    for (let i = 0; i < 70; i++) {
      story.written(story.put('p', 'W', { idempotencyKey: 'k' }));
      world.run(2_500);
    }
    const context = story.written(story.put('p', 'Y'));
    world.heal();
    story.untilDrained();
    expect(story.found(story.get('q', { context })).values).toEqual(['W', 'Y']);
    expect(world.operator.change(A, { verb: 'leave', names: [D] })).toBeUndefined();
    expect(world.until(() => world.newest?.members.length === 4, 120_000)).toBeDefined();
  });

  it('a retry that finds its write already applied releases its memory budget when W cannot be met', () => {
    const bytes = 500_000;
    const story = new Story({ seed: 1, storage: 3, bytesMax: 2 * bytes });
    const { world, C } = story;
    const value = new Uint8Array(bytes - 1_000).fill(65);
    const context = story.written(story.put('p', 'first', { w: 3 }));
    const condition = { kind: 'matches', etags: ['*'] } as const;
    const put = () => story.put('p', value, { context, condition, idempotencyKey: 'k', w: 3 });
    story.written(put());
    world.crash(C);
    world.run(5_000);
    for (let i = 0; i < 3; i++) expect(story.failed(put()).code).toBe('quorum_unavailable');
    world.start(C);
    world.run(5_000);
    story.written(put());
  });
});

// Fallbacks lead while all owners are down, and a context has to include every dot that they mint.
// @rule 14
it('a key that is overwritten with Idempotency-Keys while its owners are down keeps a context that fits a header', () => {
  const story = new Story({ seed: 1, storage: 5 });
  const { world, owners } = story;
  let context = story.written(story.put('p', 'first'));
  for (const owner of owners) world.crash(owner);
  world.run(5_000);
  for (let i = 0; i < 300; i++)
    context = story.written(story.put('p', `${i}`, { context, idempotencyKey: `${i}` }));
  for (const owner of owners) world.start(owner);
  story.untilDrained();
  const read = story.found(story.get('q'));
  expect(read.values).toEqual(['299']);
  expect(read.context.history.actors.length).toBeLessThan(10);
});

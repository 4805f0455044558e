// A topology can be proposed while there is no majority, and be chosen much later, when its reason no longer
// holds (rule 11). These scenarios show that such a stale proposal never discards a disk that has come back
// or that holds the only copy.

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };

// @rule 11
describe('a topology proposed while there was no majority', () => {
  it('a stale proposal does not replace a member that is back, which may hold the last copy of a quorum write', () => {
    const story = new Story({ seed: 1, storage: 3, repair });
    const { world, A, B, C } = story;
    world.crash(C);
    story.written(story.put('p', 'W', { w: 2, sloppy: false }));
    // The power fails. C starts first, and A starts on an empty directory because its volume is missing.
    world.crash(A);
    world.crash(B);
    world.start(C);
    world.addStorage('empty', A);
    world.start('empty');
    world.run(60_000);
    world.crash('empty');
    // A restarts with its volume, and then B loses its disk. Only A has W now.
    world.start(A);
    world.run(10_000);
    expect(world.memberState(A)).toBe('active');
    world.wipe(B);
    world.start(B);
    world.run(200_000);
    expect([A, B, C].map((id) => world.memberState(id))).toEqual(['active', 'active', 'active']);
    expect([A, B, C].map((id) => story.holds(id))).toEqual([['W'], ['W'], ['W']]);
  });

  it("a member's own vote does not complete a stale proposal to replace its disk", () => {
    const story = new Story({ seed: 1, storage: 3, repair });
    const { world, A, B, C } = story;
    world.crash(C);
    world.addStorage('empty', C);
    world.start('empty');
    const accept = world.tap({ kind: 'epochAccept' }, 'drop');
    expect(world.until(() => accept.seen > 0, 120_000)).toBeDefined();
    // The proposer has accepted the replacement. With the third member down, only C's vote could make a
    // majority.
    world.crash('empty');
    world.crash(must(accept.frames[0], 'one was seen').from === A ? B : A);
    accept.stop();
    world.start(C);
    world.run(60_000);
    expect(world.memberState(C)).toBe('active');
  });

  it('a replacement that only its proposer accepted is not chosen when the proposer returns minutes later', () => {
    const story = new Story({ seed: 1, storage: 3, repair });
    const { world, A, B, C } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    world.crash(A);
    world.addStorage('empty', A);
    world.start('empty');
    const accept = world.tap({ kind: 'epochAccept' }, 'drop');
    expect(world.until(() => accept.seen > 0, 60_000)).toBeDefined();
    const proposer = must(accept.frames[0], 'one was seen').from;
    accept.stop();
    world.crash(proposer);
    world.crash('empty');
    world.start(A);
    world.run(300_000);
    expect(world.memberState(A)).toBe('active');
    story.written(story.put('p', 'W', { w: 2, sloppy: false }));
    world.start(proposer);
    world.run(60_000);
    expect([A, B, C].map((id) => world.memberState(id))).toEqual(['active', 'active', 'active']);
  });

  it('a stale proposal does not finish a move after the new owner lost its disk, so the old owner keeps its rows', () => {
    const story = new Story({ seed: 2, storage: 2, replicas: 1, repair });
    const { world } = story;
    const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
    for (const key of keys) story.written(story.put('p', 'V', { key, w: 1 }));
    world.addStorage('n3', 'n3');
    world.start('n3');
    world.run(3_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n3'] })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'switching', 120_000)).toBeDefined();
    // As n1 proposes the last step, the other two nodes crash, and n3 loses its disk.
    const prepares = world.tap({ from: 'n1', kind: 'epochPrepare' }, 'drop');
    expect(world.until(() => prepares.seen > 0, 60_000)).toBeDefined();
    world.crash('n2');
    world.crash('n3');
    prepares.stop();
    world.run(30_000);
    world.wipe('n3');
    world.start('n2');
    world.run(10_000);
    world.start('n3');
    expect(world.until(() => world.memberState('n3') === 'active', 120_000)).toBeDefined();
    world.run(10_000);
    for (const key of keys) expect(story.found(story.get('q', { key })).values).toEqual(['V']);
  });
});

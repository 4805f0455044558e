import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };

/** What was right when it was proposed and is chosen when it is not any more (rule 11). */
// @rule 11
describe('a topology that was to be the next while there was no majority', () => {
  it('does not replace a member that is back: it may have the only copy of what two were needed for', () => {
    const story = new Story({ seed: 1, storage: 3, repair });
    const { world, A, B, C } = story;
    world.crash(C);
    story.written(story.put('p', 'W', { w: 2, sloppy: false }));
    // The power fails. C is up first, and A without its volume: on an empty directory.
    world.crash(A);
    world.crash(B);
    world.start(C);
    world.addStorage('empty', A);
    world.start('empty');
    world.run(60_000);
    world.crash('empty');
    // Now with its volume, and B has lost its own.
    world.start(A);
    world.run(10_000);
    expect(world.memberState(A)).toBe('active');
    world.wipe(B);
    world.start(B);
    world.run(200_000);
    expect([A, B, C].map((id) => world.memberState(id))).toEqual(['active', 'active', 'active']);
    expect([A, B, C].map((id) => story.holds(id))).toEqual([['W'], ['W'], ['W']]);
  });

  it('nor with the vote of that very member: a disk that can vote is not lost', () => {
    const story = new Story({ seed: 1, storage: 3, repair });
    const { world, A, B, C } = story;
    world.crash(C);
    world.addStorage('empty', C);
    world.start('empty');
    const accept = world.tap({ kind: 'epochAccept' }, 'drop');
    expect(world.until(() => accept.seen > 0, 120_000)).toBeDefined();
    // Whoever asked for that has accepted it, and the two others can make it a majority.
    world.crash('empty');
    world.crash(must(accept.frames[0], 'one was seen').from === A ? B : A);
    accept.stop();
    world.start(C);
    world.run(60_000);
    expect(world.memberState(C)).toBe('active');
  });

  it('does not do so either when whoever had accepted it alone comes back an hour later', () => {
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
    world.run(3_600_000);
    expect(world.memberState(A)).toBe('active');
    story.written(story.put('p', 'W', { w: 2, sloppy: false }));
    world.start(proposer);
    world.run(60_000);
    expect([A, B, C].map((id) => world.memberState(id))).toEqual(['active', 'active', 'active']);
  });

  it('does not end a move when the new owner has lost its disk meanwhile: the old one has everything still', () => {
    const story = new Story({ seed: 2, storage: 2, replicas: 1, repair });
    const { world } = story;
    const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
    for (const key of keys) story.written(story.put('p', 'V', { key, w: 1 }));
    world.addStorage('n3', 'n3');
    world.start('n3');
    world.run(3_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n3'] })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'switching', 120_000)).toBeDefined();
    // n1 calls for the last step, and at that moment the other two are gone, one of them with its disk.
    const asked = world.tap({ from: 'n1', kind: 'epochPrepare' }, 'drop');
    expect(world.until(() => asked.seen > 0, 60_000)).toBeDefined();
    world.crash('n2');
    world.crash('n3');
    asked.stop();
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

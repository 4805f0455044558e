import { must } from '@circlet/shared/assert.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

/** Not the first that is asked about. */
const VNODE = 3;
/** Three keys that follow each other in one part of a vnode. */
const neighbours = Array.from({ length: 20_000 }, (_, i) => keyNamed(`k${i}`))
  .filter((key) => vnodeOf(positionOf(key), 256) === 16 * VNODE)
  .toSorted((a, b) => locate(a).prefix - locate(b).prefix);
const first = must(neighbours[0], 'a key');
const key = must(neighbours[1], 'a key');
const last = must(neighbours[2], 'a key');

const asksTheirVnode = (of: Message) => of.kind === 'refillRequest' && of.vnode === VNODE;
const asksAnotherVnode = (of: Message) => of.kind === 'refillRequest' && of.vnode !== VNODE;
const pageOfTwo = (page: number) => (of: Message) =>
  of.kind === 'refillResponse' && of.pages === 2 && of.page === page;

// @rule 13
describe('a question of a refill that is answered twice, and each answer loses another page (rule 13)', () => {
  it.each([
    { why: 'the owner has started again', isRestarted: true },
    {
      why: 'the clock of the owner has leapt, and it has forgotten which frames it has seen',
      isRestarted: false,
    },
    { why: 'a copy of another question has come in between', isRestarted: false, isBetween: true },
  ])('passes over no row when $why', ({ isRestarted, isBetween }) => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, A, B, C } = story;
    for (const letter of 'ab') {
      story.written(story.put('p', letter.repeat(524_000), { key: first, w: 3 }));
      story.written(story.put('p', letter.repeat(460_000), { key: last, w: 3 }));
    }
    const { context } = story.found(story.get('p', { key: first }));
    world.crash(C);
    world.run(5_000);
    story.written(story.put('p', 'X', { key, sloppy: false }));
    world.crash('p');
    world.crash(A);
    world.wipe(A);
    world.start(C);

    // Both pages of the first answer are of `first`.
    const unfed = world.tap({ from: C, to: A, kind: 'refillResponse' }, 'drop');
    const asked = world.tap({ to: B, where: asksTheirVnode, times: 1 }, 'watch');
    const other = world.tap({ to: B, where: asksAnotherVnode, times: 1 }, 'watch');
    const lost = world.tap({ from: B, where: pageOfTwo(1), times: 1 }, 'drop');
    world.start(A);
    expect(world.until(() => lost.seen === 1, 120_000)).toBeDefined();
    world.run(50);
    if (isRestarted) world.restart(B);
    world.run(1_000);

    // `first` shrinks: page 0 of the second answer has it and X, page 1 has `last`.
    story.written(story.put('q', 'c'.repeat(125_000), { key: first, context }));
    const lostToo = world.tap({ from: B, where: pageOfTwo(0), times: 1 }, 'drop');
    if (!isRestarted) world.jump(B, 250_000);
    expect(other.seen).toBe(1);
    if (isBetween) {
      other.replay();
      world.run(200);
    }
    asked.replay();
    world.run(200);
    lostToo.stop();
    unfed.stop();
    expect(world.until(() => world.memberState(A) === 'active', 120_000)).toBeDefined();
    world.run(2_000);
    world.crash(B);
    world.run(5_000);
    expect(story.found(story.get('q', { key, r: 2, sloppy: false })).values).toEqual(['X']);
  });
});

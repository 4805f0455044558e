// A refill response can span several pages. If a duplicated request is answered twice, and rows changed in
// between, the two responses split the rows differently. Combining a page of each would skip a row, and the
// refilled node would then deny a write that it never received (rule 13).

import { must } from '@circlet/shared/assert.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

/** Not the first vnode that the refill requests. */
const VNODE = 3;
/** Three keys that are adjacent in one range of that vnode. */
const neighbours = Array.from({ length: 20_000 }, (_, i) => keyNamed(`k${i}`))
  .filter((key) => vnodeOf(positionOf(key), 256) === 16 * VNODE)
  .toSorted((a, b) => locate(a).prefix - locate(b).prefix);
const first = must(neighbours[0], 'a key');
const key = must(neighbours[1], 'a key');
const last = must(neighbours[2], 'a key');

const isForVnode = (message: Message) => message.kind === 'refillRequest' && message.vnode === VNODE;
const isForAnotherVnode = (message: Message) => message.kind === 'refillRequest' && message.vnode !== VNODE;
const pageOfTwo = (page: number) => (message: Message) =>
  message.kind === 'refillResponse' && message.pages === 2 && message.page === page;

// @rule 13
describe('a refill request that is answered twice, with a different page lost each time (rule 13)', () => {
  it.each([
    { why: 'the source has restarted', isRestarted: true },
    {
      why: 'the clock of the source has jumped, so it has forgotten which frames it has seen',
      isRestarted: false,
    },
    { why: 'a duplicate of another request arrives in between', isRestarted: false, isBetween: true },
  ])('a refill that is answered twice skips no row when $why', ({ isRestarted, isBetween }) => {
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

    // Both pages of the first response hold parts of `first`, and page 1 is lost.
    const lostFromC = world.tap({ from: C, to: A, kind: 'refillResponse' }, 'drop');
    const request = world.tap({ to: B, where: isForVnode, times: 1 }, 'watch');
    const other = world.tap({ to: B, where: isForAnotherVnode, times: 1 }, 'watch');
    const lost = world.tap({ from: B, where: pageOfTwo(1), times: 1 }, 'drop');
    world.start(A);
    expect(world.until(() => lost.seen === 1, 120_000)).toBeDefined();
    world.run(50);
    if (isRestarted) world.restart(B);
    world.run(1_000);

    // `first` shrinks, so page 0 of the second response holds it and X, and page 1 holds `last`. This time
    // page 0 is lost.
    story.written(story.put('q', 'c'.repeat(125_000), { key: first, context }));
    const lostToo = world.tap({ from: B, where: pageOfTwo(0), times: 1 }, 'drop');
    if (!isRestarted) world.jump(B, 250_000);
    expect(other.seen).toBe(1);
    if (isBetween) {
      other.replay();
      world.run(200);
    }
    request.replay();
    world.run(200);
    lostToo.stop();
    lostFromC.stop();
    expect(world.until(() => world.memberState(A) === 'active', 120_000)).toBeDefined();
    world.run(2_000);
    world.crash(B);
    world.run(5_000);
    expect(story.found(story.get('q', { key, r: 2, sloppy: false })).values).toEqual(['X']);
  });
});

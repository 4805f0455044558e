// A coordinator stops using a node that does not reply, and all its clients share that verdict. One client's
// short timeout must not make healthy nodes look dead, but a node that really is unresponsive must still be
// avoided.

import { expect, it } from 'vitest';
import { Story } from '../story.ts';

it('a client with a very short timeout does not make healthy nodes look dead to other clients', () => {
  const story = new Story({ seed: 1 });
  const { world, owners } = story;
  world.bus.hopMs = () => 5;
  world.run(3_000);
  story.written(story.put('p', 'X', { w: 3, sloppy: false }));
  // A round trip takes 20 ms, and a quarter of this timeout is only 12 ms.
  const hasty = story.get('p', { timeoutMs: 50, r: 3 });
  world.run(15);
  expect(world.usable('p')).toEqual(expect.arrayContaining([...owners]));
  expect(story.found(story.get('p', { sloppy: false, r: 3 })).values).toEqual(['X']);
  expect(hasty.isDone).toBe(true);
});

it('a coordinator avoids nodes that leave several short requests in a row unanswered', () => {
  const story = new Story({ seed: 3, storage: 6 });
  const { world, A, B } = story;
  story.written(story.put('p', 'X', { w: 3 }));
  story.settle();
  world.isolate(A);
  world.isolate(B);
  const put = () => story.response(story.put('p', 'Y', { timeoutMs: 300, w: 1 })).kind;
  const kinds = Array.from({ length: 6 }, put);
  expect(kinds.slice(2)).toEqual(['written', 'written', 'written', 'written']);
});

// @rule 44
it('a put with a short timeout is not acknowledged without most owners until they are down', () => {
  for (const timeoutMs of [50, 300, 1_000, 1_400]) {
    const story = new Story({ seed: 3 });
    const { world, A, B } = story;
    story.settle();
    for (const owner of [A, B]) world.crash(owner);
    expect(story.failed(story.put('p', 'X', { timeoutMs }))).toEqual({
      code: 'timeout',
      need: 2,
      got: 1,
      from: 'owners',
      outcome: 'unknown',
    });
    world.run(1_600 - timeoutMs);
    story.written(story.put('p', 'Y', { timeoutMs }));
  }
});

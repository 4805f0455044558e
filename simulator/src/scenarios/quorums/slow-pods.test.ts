// A refill must make progress from a very slow source. If the receiver kept replacing its request before the
// response arrived, it would discard every response and never finish.

import { expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };

it('a refill completes although a source takes four seconds for each commit group', () => {
  const story = new Story({ seed: 2, storage: 3, repair });
  const { world, A, B } = story;
  for (let i = 0; i < 50; i++) story.written(story.put('p', 'v', { key: keyNamed(`k${i}`), w: 3 }));
  world.crash(A);
  world.wipe(A);
  world.start(A);
  expect(world.until(() => world.memberState(A) === 'refilling', 60_000)).toBeDefined();
  world.slow(B, 4_000);
  expect(world.until(() => world.memberState(A) === 'active', 300_000)).toBeDefined();
});

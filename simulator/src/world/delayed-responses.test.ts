import { expect, it } from 'vitest';
import { Machines } from '../scenarios/slow-nodes/machines.ts';

it('a response that has left a busy coordinator still arrives, with its ring, if that coordinator crashes', () => {
  const story = new Machines({ coordinators: 1 });
  const { world } = story;
  const { ring } = world.coordinator('p');
  const replies = world.tap({ to: 'p', kind: 'mergeReply' }, 'watch');
  const call = story.put('p', 'v');
  world.until(() => replies.seen > 0, 1_000);
  world.until(() => story.processOf('p').busyForMs > 0, 1_000);
  expect(call.isDone).toBe(false);
  world.crash('p');
  story.written(call);
  expect(call.ring).toBe(ring);
});

// When a NATS server dies, its clients are off the bus until they have connected to another. To a coordinator they
// look like nodes that have crashed, but no request may fail for it.

import { RECONNECT_MS } from '@circlet/coordinator/core/cluster/absence.ts';
import { expect, it } from 'vitest';
import { AtomicStory, increment, nameOf } from '../atomic/atomic-story.ts';
import { Story } from '../story.ts';

const GAP_MS = 100;
/** From before a request begins until after its last reply. */
const MOMENTS_MS = [-20, 0, 0.3, 0.6, 0.9, 1.2, 1.5, 2, 3];

it.each(['A', 'AB', 'AC', 'BC', 'ABC', 'p', 'pA', 'pBC', 'pABC'])(
  'no read, write or atomic operation fails, whenever %s lose their NATS server',
  (victims) => {
    const atomic = new AtomicStory({ coordinators: 1 });
    const { story, world } = atomic;
    const ids = { A: atomic.A, B: atomic.B, C: atomic.C, p: 'p' };
    const failOver = () => {
      for (const [i, [, id]] of Object.entries(ids)
        .filter(([letter]) => victims.includes(letter))
        .entries())
        world.bus.failOver(id, GAP_MS + 30 * i);
    };
    let context = story.written(story.put('p', 'first'));
    for (const [i, atMs] of MOMENTS_MS.entries()) {
      if (atMs < 0) failOver();
      world.run(Math.max(0, -atMs));
      const write = story.put('p', `v${i}`, { context });
      const writeAll = story.put('p', `v${i}`, { key: story.anotherKey(), w: 3 });
      const read = story.get('p', { r: 3 });
      const counted = atomic.send('p', increment());
      world.run(Math.max(0, atMs));
      if (atMs >= 0) failOver();
      story.written(write);
      story.written(writeAll);
      story.found(read);
      expect(nameOf(atomic.result(counted)), `at ${atMs} ms`).toBe('written');
      story.settle();
      const found = story.found(story.get('p', { r: 3 }));
      expect(found.values).toEqual([`v${i}`]);
      expect(atomic.read('p')).toEqual(i + 1);
      ({ context } = found);
    }
  },
);

it('a listing is complete although every node loses its NATS server', () => {
  const story = new Story({ seed: 1, storage: 3, coordinators: 1 });
  story.written(story.put('p', 'v', { w: 3 }));
  for (const node of story.owners) story.world.bus.failOver(node, GAP_MS);
  expect(story.list('p')).toMatchObject({ names: [{ key: story.key }], missing: [] });
});

it('a write waits for no node that it can do without, and only briefly for nodes that have crashed', () => {
  const story = new Story({ seed: 1, storage: 3, coordinators: 1 });
  const { world } = story;
  const msUntilDone = (call: { readonly isDone: boolean }) => world.until(() => call.isDone, 10_000);
  world.crash(story.A);
  expect(msUntilDone(story.put('p', 'v'))).toBeLessThan(20);
  world.crash(story.B);
  const failing = story.put('p', 'w');
  expect(msUntilDone(failing)).toBeLessThan(RECONNECT_MS + 100);
  expect(story.failed(failing).code).toBe('quorum_unavailable');
  expect(msUntilDone(story.put('p', 'x'))).toBeLessThan(20);
});

// @rule 14
it('a write whose lead was applied unseen never has the outcome none after the lead has reconnected', () => {
  const story = new Story({ seed: 1, storage: 3, coordinators: 1 });
  const { world } = story;
  const { lead, owners } = story.preferences(story.key);
  world.tap({ from: lead, kind: 'leadReply' }, 'drop');
  const write = story.put('p', 'v');
  world.until(() => story.holds(lead).length > 0, 100);
  for (const node of owners) if (node !== lead) world.crash(node);
  world.bus.failOver(lead, GAP_MS);
  expect(story.failed(write)).toMatchObject({ outcome: 'unknown' });
});

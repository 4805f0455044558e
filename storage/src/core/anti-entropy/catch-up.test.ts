// @rule 60

import { expect, it } from 'vitest';
import { ringOf } from '../../../testing/ring.ts';
import type { Runner } from '../background/runner.ts';
import type { Cycle } from '../effects.ts';
import type { Pruner } from '../reaping/pruner.ts';
import type { Replicas } from '../replica/replicas.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { CatchUp } from './catch-up.ts';
import { PushCredits } from './push-credits.ts';

it('a backlog that only its limit shortens counts as stalled', () => {
  const ring = ringOf(['a', 'b', 'c']);
  const cycle: Cycle = { now: { monoMs: 0, wallMs: 0 }, effects: [] };
  const catchUp = new CatchUp(
    'a',
    new MemoryStore(),
    { ring } as Replicas,
    {} as Pruner,
    {} as Runner,
    new PushCredits(),
  );
  catchUp.adopt(ring);
  catchUp.onAway('b');
  catchUp.onShedByPeer('b', new Array<number>(2 ** 20).fill(0));
  for (let second = 0; second < 70; second++) {
    catchUp.onWrite({ key: Uint8Array.of(1), prefix: second });
    catchUp.tick(cycle, ring, () => true);
  }
  expect(catchUp.isStalled('b')).toBe(true);
});

// A refill must complete over a slow link, even when a single key takes longer to transfer than the timeout
// for a silent source (rule 13).

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

const BYTES_PER_MS = 750;

// @rule 13
describe('a refill (rule 13)', () => {
  // If the receiver requested the range again while its pages were still arriving, the transfer would restart
  // forever.
  it('a refill completes although one key takes several seconds to transfer', () => {
    const story = new Story({ seed: 11, storage: 3 });
    const { world, A } = story;
    for (let i = 0; i < 8; i++)
      story.written(story.put('p', new Uint8Array(500_000).fill(i), { w: 3, timeoutMs: 30_000 }));
    story.settle(5_000);
    world.crash(A);
    world.wipe(A);
    world.run(20_000);
    // Model an ordered link of 750 kB/s from each source.
    const freeMs = new Map<string, number>();
    const carried = new Set<unknown>();
    const slow = world.tap(
      {
        to: A,
        kind: 'refillResponse',
        where: (_, frame) => {
          if (carried.has(frame)) return true;
          carried.add(frame);
          const atMs = Math.max(world.nowMs, freeMs.get(frame.from) ?? 0) + frame.bytes.length / BYTES_PER_MS;
          freeMs.set(frame.from, atMs);
          world.bus.forward(frame, atMs - world.nowMs);
          return true;
        },
      },
      'drop',
    );
    world.start(A);
    expect(world.until(() => world.memberState(A) === 'active', 120_000)).toBeDefined();
    expect(slow.seen).toBeGreaterThan(5);
  });
});

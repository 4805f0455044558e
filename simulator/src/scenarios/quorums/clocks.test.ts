// A request carries its deadline in the receiver's clock, from an offset that the coordinator measures (rule
// 15). With one shared deadline, a node whose clock is ahead would refuse everything, and one that is behind
// would apply writes long after their clients gave up.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';
import { DAY_MS } from '../../world/world.ts';

const WALL_MS = 1.8e12;
/**
 * Skews the storage nodes' clocks from the coordinators': even nodes `ms` ahead, odd nodes a fraction of `ms`
 * behind.
 */
const skewedBy = (ms: number) => (pod: string) => {
  const n = pod.startsWith('n') ? Number(pod.slice(1)) : 0;
  const behindOrAhead = n === 0 ? 0 : n % 2 === 0 ? ms : -ms / n;
  return { monoMs: 100 * DAY_MS + behindOrAhead, wallMs: WALL_MS + behindOrAhead };
};

// @rule 15
describe('deadlines under clock skew (rule 15)', () => {
  for (const [name, ms] of [
    ['90 seconds', 90_000],
    ['90 days', 90 * DAY_MS],
  ] as const) {
    it(`reads, writes and hinted handoff work with clocks ${name} apart`, () => {
      const story = new Story({ seed: 1, skew: skewedBy(ms) });
      const { world, A } = story;
      const put = story.put('p', 'X', { w: 3, timeoutMs: 300 });
      story.written(put);
      expect(put.tookMs).toBeLessThan(20);
      const read = story.found(story.get('q', { r: 3, timeoutMs: 300 }));
      expect(read.values).toEqual(['X']);
      world.crash(A);
      story.written(story.put('q', 'Y', { context: read.context, timeoutMs: 300 }));
      world.restart(A);
      world.run(3_000);
      story.untilDrained();
      expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
      expect(world.logCount('request_refused')).toBe(0);
      expect(world.alarms).toEqual([]);
    });

    it(`a put that was delayed beyond its timeout is refused, with clocks ${name} apart`, () => {
      const story = new Story({ seed: 2, skew: skewedBy(ms) });
      const { world } = story;
      const leads = world.tap({ kind: 'lead' }, 'hold');
      const expired = world.tap({ kind: 'refused' }, 'watch');
      expect(story.failed(story.put('p', 'X', { timeoutMs: 2_000 }))).toMatchObject({ outcome: 'unknown' });
      // A node gives a deadline the benefit of the measurement error, half a round trip, so wait that out.
      world.run(5);
      leads.release();
      story.settle();
      expect(expired.frames.flatMap((frame) => frame.messages)).toMatchObject([
        { kind: 'refused', reason: 'expired' },
        { kind: 'refused', reason: 'expired' },
      ]);
      for (const node of world.storage) expect(story.holds(node)).toEqual([]);
    });
  }

  it('expired writes are not applied when a frozen bus delivers them', () => {
    const story = new Story({ seed: 3 });
    const { world } = story;
    world.bus.freeze();
    const puts = ['X', 'Y', 'Z'].map((value) => story.put('p', value, { timeoutMs: 1_000 }));
    for (const put of puts) expect(story.failed(put)).toMatchObject({ outcome: 'unknown' });
    world.run(30_000);
    world.bus.thaw();
    world.run(5_000);
    for (const node of world.storage) expect(story.holds(node)).toEqual([]);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
    story.written(story.put('p', 'after'));
  });

  it('a frozen node does not apply expired writes when it thaws', () => {
    const story = new Story({ seed: 4 });
    const { world, A } = story;
    world.freeze(A);
    const context = story.written(story.put('p', 'X', { timeoutMs: 1_000 }));
    story.written(story.remove('q', { context }));
    world.run(10_000);
    world.thaw(A);
    expect(story.holds(A)).toEqual([]);
    world.run(5_000);
    story.untilDrained();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });

  it('a node that thaws before the deadline still acknowledges the write', () => {
    const story = new Story({ seed: 5 });
    const { world, A } = story;
    world.freeze(A);
    const put = story.put('p', 'X', { w: 3, sloppy: false, timeoutMs: 4_000 });
    world.run(800);
    world.thaw(A);
    story.written(put);
    expect(put.tookMs).toBeLessThan(900);
  });

  it('a node that restarts with a different clock is used again within 1.5 s', () => {
    const story = new Story({ seed: 6 });
    const { world, A } = story;
    story.written(story.put('p', 'X'));
    world.restart(A, { monoMs: 5 * DAY_MS, wallMs: WALL_MS });
    const put = story.put('p', 'Y');
    story.written(put);
    expect(put.tookMs).toBeLessThan(20);
    expect(world.until(() => world.usable('p').includes(A), 5_000)).toBeLessThan(1_500);
    const next = story.put('p', 'Z', { w: 3, sloppy: false });
    story.written(next);
    expect(next.tookMs).toBeLessThan(20);
    expect(world.alarms).toEqual([]);
  });
});

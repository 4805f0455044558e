// A successful write has W committed copies on W different replicas. These scenarios try to make one copy
// count twice: with a cloned disk.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

describe('counting acknowledgements towards W', () => {
  it('two pods on copies of one disk count as one replica, and raise an alarm', () => {
    const story = new Story({ seed: 2 });
    const { world, A, B, C, D, E } = story;
    story.written(story.put('p', 'X'));
    story.settle();
    world.addStorage('twin', B, world.cloneDisk(B));
    world.start('twin');
    world.run(3_000);
    for (const node of [C, D, E]) world.crash(node);
    world.run(3_000);
    for (let i = 0; i < 20; i++) {
      const put = story.put('p', `Y${i}`, { w: 3, timeoutMs: 400 });
      expect(story.failed(put)).toMatchObject({ code: 'quorum_unavailable' });
    }
    expect(world.isRunning(A)).toBe(true);
    expect(world.alarms.map(({ notice }) => notice.event)).toContain('identity_clone');
  });

  it('two pods on copies of one disk issue no dot twice and lose no acknowledged write', () => {
    const story = new Story({ seed: 3 });
    const { world, A } = story;
    story.written(story.put('p', 'before'));
    story.settle();
    world.addStorage('twin', A, world.cloneDisk(A));
    world.start('twin');
    world.run(3_000);
    const acked = ['before'];
    for (let i = 0; i < 30; i++) {
      const put = story.put('p', `X${i}`, { w: 2, timeoutMs: 1_000 });
      if (story.response(put).kind === 'written') acked.push(`X${i}`);
      world.run(50);
    }
    expect(acked.length).toBeGreaterThan(10);
    world.crash('twin');
    world.restart(A);
    world.run(5_000);
    story.untilDrained();
    story.untilRecovered();
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(expect.arrayContaining(acked));
    expect(world.alarms.map(({ notice }) => notice.event)).not.toContain('dot_issued_twice');
  });
});

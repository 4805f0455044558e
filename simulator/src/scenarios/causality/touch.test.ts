import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/** Returns a key with the value X for 60 s, in a cluster that is split into A, D and p against B, C, E and q. */
function split(seed: number) {
  const repair = { everyMs: 1_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
  const story = new Story({ seed, storage: 5, repair, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  const { world, A, B, C, D, E } = story;
  const context = story.written(story.put('p', 'X', { w: 3, ttlSeconds: 60 }));
  world.partition([A, D, 'p'], [B, C, E, 'q']);
  world.run(10_000);
  const healed = () => {
    world.heal();
    story.untilDrained();
    world.run(20_000);
    expect(story.ownersAgree()).toBe(true);
    return story.found(story.get('q', { r: 3 }));
  };
  return { story, world, context, healed };
}

// @rule 33
describe('a touch in a partition (rule 33)', () => {
  it('a touch on the minority side keeps the value alive on both sides after the partition', () => {
    const { story, world, healed } = split(1);
    expect(story.found(story.touch('p', 600)).values).toEqual(['X']);
    world.run(100_000);
    expect(healed()).toMatchObject({ values: ['X'], tombstones: 0 });
  });

  it('a later touch on the other side does not undo a delete', () => {
    const { story, context, healed } = split(2);
    story.written(story.remove('q', { context }));
    expect(story.found(story.touch('p', 600)).values).toEqual(['X']);
    expect(healed()).toMatchObject({ values: [], tombstones: 1 });
  });

  it('a later touch on the other side leaves no sibling beside a put', () => {
    const { story, context, healed } = split(3);
    story.written(story.put('q', 'Y', { context }));
    story.found(story.touch('p', 600));
    expect(healed().values).toEqual(['Y']);
  });

  it('a delete of a value that looks expired wins over the touch that its side has missed', () => {
    const { story, world, healed } = split(4);
    story.found(story.touch('p', 600));
    world.run(100_000);
    expect(story.found(story.get('q')).values).toEqual([]);
    story.written(story.remove('q'));
    expect(healed().values).toEqual([]);
  });
});

// A node whose join was cancelled keeps the rows that it had fetched, and takes no part in later reap rounds.
// If it could join again as an empty node, those rows would bring deleted values back (rules 8 and 10).

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const keys = Array.from({ length: 20 }, (_, i) => keyNamed(`k${i}`));
const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });

// @rule 10
describe('a node that kept its rows after a cancelled join (rules 8 and 10)', () => {
  it.each([
    { who: 'saw the join', isAway: false },
    { who: 'missed the join', isAway: true },
  ])('a node with rows from a cancelled join cannot join again through a member that $who', ({ isAway }) => {
    const story = new Story({ seed: 1, storage: 3, repair, skew });
    const { world } = story;
    const written = keys.map((key) => ({ key, context: story.written(story.put('p', 'X', { key, w: 3 })) }));
    // Give the scrub a tombstone to find, so that a reap round starts at the earliest time, 70 s after the
    // start.
    story.written(story.remove('p', { context: story.written(story.put('p', 'Y', { w: 3 })), w: 3 }));
    world.addStorage('n4', 'n4');
    world.start('n4');
    world.run(65_000 - world.nowMs);

    if (isAway) world.isolate('n3');
    const moveReports = world.tap({ kind: 'moved' }, 'drop');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.run(2_000);
    expect(keys.some((key) => story.holds('n4', key).includes('X'))).toBe(true);
    expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toBeUndefined();
    moveReports.stop();
    world.run(200);
    world.heal();
    world.run(1_500);
    for (const entry of written) story.written(story.remove('p', { ...entry, w: 3 }));
    expect(world.until(() => world.newest?.reaped !== undefined, 20_000)).toBeDefined();
    world.run(1_000);

    const refusal = world.operator.change('n3', { verb: 'join', names: ['n4'] });
    world.run(60_000);
    const read = keys.flatMap((key) => story.found(story.get('q', { key, r: 3, sloppy: false })).values);
    expect(read).toEqual([]);
    expect(refusal).toContain('no node called n4 has asked to join');
  });
});

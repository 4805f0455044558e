// Riak's cases of corruption during a handoff: a corrupt hint must neither spread nor block the others, and a
// hint must not make a corrupt row look intact.

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

describe('hinted handoff with corrupt rows', () => {
  // verify_corruption_filtering: corrupt data is not handed off, and does not block the good data behind it.
  it('a handoff delivers the intact hints and skips the corrupt ones', () => {
    const story = new Story({ seed: 1, storage: 4 });
    const { world, A } = story;
    world.crash(A);
    world.run(3_000);
    const keys = Array.from({ length: 100 }, (_, i) => keyNamed(`key ${i}`));
    for (const put of keys.map((key) => story.put('p', 'X', { key, w: 3 }))) story.written(put);
    story.settle();
    const hinted = keys.filter((key) => story.ownersOf(key).includes(A));
    const holder = (key: (typeof keys)[0]) => story.preferences(key).fallbacks[0] ?? '';
    const bad = hinted.filter((_, i) => i % 7 === 0);
    const good = hinted.filter((_, i) => i % 7 !== 0);
    for (const key of bad) story.corrupt(holder(key), 'hints', key);
    world.restart(A);
    world.run(5_000);
    for (const key of good) expect(story.holds(A, key)).toEqual(['X']);
    for (const key of bad) expect(story.row(A, 'rows', key)).toBeUndefined();
    // The corrupt hints are discarded with an alarm, because their targets can no longer be read.
    expect(story.hints()).toBe(0);
    expect(world.logCount('hint_lost') > 0).toBe(true);
    // The other owners still have those writes, and read repair delivers them.
    for (const key of bad) expect(story.found(story.get('q', { key, r: 3 })).values).toEqual(['X']);
    story.settle();
    for (const key of bad) expect(story.ownersAgree(key)).toBe(true);
  });

  // verify_corruption_filtering: the corrupt row is on the receiver.
  it('a hint that is merged into a corrupt row leaves the row suspect, and neither write is lost', () => {
    const story = new Story({ seed: 2, storage: 4 });
    const { world, A, B, C } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    world.partition('p', A);
    world.run(3_000);
    story.written(story.put('p', 'Y', { w: 3 }));
    const pages = world.tap({ kind: 'hintPage' }, 'hold');
    world.run(2_000);
    story.corrupt(A);
    pages.release();
    story.untilDrained();
    expect(story.isSuspect(A)).toBe(true);
    expect(story.holds(A)).toEqual(['Y']);
    world.heal();
    world.run(3_000);
    for (const other of [B, C]) {
      world.partition('q', other);
      world.run(4_000);
      expect(story.failed(story.get('q', { sloppy: false }))).toMatchObject({ need: 2, got: 1 });
      expect(story.found(story.get('q')).values).toEqual(['X', 'Y']);
      world.heal();
      world.run(4_000);
    }
    story.untilRepairable();
    story.found(story.get('q'));
    story.settle();
    expect(story.isSuspect(A)).toBe(false);
    expect(story.holds(A)).toEqual(['X', 'Y']);
  });
});

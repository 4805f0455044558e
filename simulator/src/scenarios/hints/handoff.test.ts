// Hinted handoff (rules 5 and 6). A fallback keeps one state per key, with the slots that still need it, and
// deletes it only when each target has durably stored that exact state. A hint counts towards W, so dropping
// it early could lose an acknowledged write.

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';
import { DAY_MS } from '../../world/world.ts';

// @rule 5
describe('hinted handoff (rules 5 and 6)', () => {
  it('a fallback keeps one hint row for several owners, and leads writes on it without repeating a dot', () => {
    const story = new Story({ seed: 1, storage: 4 });
    const { world, A, B, C, D } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'for A'));
    story.settle(100);
    expect(story.row(D, 'hints')?.hintSlots).toBe(0b001);
    world.crash(B);
    world.crash(C);
    world.run(3_000);
    story.written(story.put('p', 'led by D', { w: 1 }));
    // A and C return. Hold back D's offers until the hint is also for B.
    const offers = world.tap({ from: D, kind: 'hintOffer' }, 'drop');
    world.restart(A);
    world.restart(C);
    world.until(() => world.usable('p').length === 3, 5_000);
    story.written(story.put('p', 'for B'));
    story.settle(100);
    expect(story.row(D, 'hints')?.hintSlots).toBe(0b011);
    expect(world.store(D).count('hints')).toBe(1);

    // A pulls the hint. D keeps the same row for B.
    offers.stop();
    world.run(3_000);
    expect(story.row(D, 'hints')?.hintSlots).toBe(0b010);
    world.restart(B);
    world.run(3_000);
    story.untilDrained();
    const all = ['for A', 'for B', 'led by D'];
    expect(story.holds(A)).toEqual(all);
    expect(story.holds(B)).toEqual(all);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(all);
    expect(world.alarms).toEqual([]);
  });

  it("a fallback keeps a hint that gained a write while the owner's acknowledgement was in flight", () => {
    const story = new Story({ seed: 2, storage: 4 });
    const { world, A, B, C, D } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'X'));
    const acks = world.tap({ from: A, to: D, kind: 'hintAck', times: 1 }, 'hold');
    world.restart(A);
    world.until(() => acks.seen === 1, 10_000);
    // A crashes again before Y is written, so its delayed acknowledgement covers only X.
    world.crash(A);
    story.written(story.put('p', 'Y'));
    story.settle(500);
    acks.release();
    story.settle(500);
    expect(story.stateAt(D, 'hints')?.siblings).toHaveLength(2);
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    expect(story.holds(A)).toEqual(['X', 'Y']);
    expect(story.holds(B)).toEqual(['X', 'Y']);
    expect(story.holds(C)).toEqual(['X', 'Y']);
  });

  // @rule 6
  it('a hint is kept for years if its owner is away that long', () => {
    const story = new Story({ seed: 7 });
    const { world, A, D } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'X'));
    story.settle();
    const later = { monoMs: 0, wallMs: 1.8e12 + 1_000 * DAY_MS };
    world.restart(D, later);
    world.run(60_000);
    expect(story.holds(D)).toEqual(['X']);
    world.restart(A, later);
    world.run(3_000);
    story.untilDrained();
    expect(story.holds(A)).toEqual(['X']);
  });
});

// @rule 6
describe('a duplicated hint acknowledgement', () => {
  // D has restarted, so it no longer recognises the duplicate, and the retry's hint is byte for byte the one
  // that A acknowledged. A's row is corrupt by then, and B loses its disk, so the hint is the last copy.
  it('a duplicate of an old acknowledgement does not delete the identical hint of a retried write', () => {
    const story = new Story({ seed: 3, storage: 4, replicas: 2 });
    const { world, A, B } = story;
    const put = () => story.written(story.put('p', 'X', { idempotencyKey: 'k', w: 2 }));
    world.crash(A);
    world.run(5_000);
    put();
    const acks = world.tap({ from: A, kind: 'hintAck' }, { copyAfterMs: 60_000 });
    world.start(A);
    expect(world.until(() => acks.seen > 0, 20_000)).toBeDefined();
    acks.stop();
    story.untilDrained();
    story.corrupt(A);
    world.crash(A);
    world.run(5_000);
    put();
    const D = must(
      world.storage.find((node) => story.row(node, 'hints') !== undefined),
      'a holder',
    );
    world.restart(D);
    world.run(90_000);
    expect(story.hints()).toBe(1);
    world.crash(B);
    world.wipe(B);
    world.start(A);
    world.start(B);
    world.run(300_000);
    expect(story.found(story.get('q')).values).toEqual(['X']);
  });
});

// Hinted handoff (rules 5 and 6). A fallback keeps one state per key, with the slots that still need it, and
// deletes it only when each target has durably stored that exact state. A hint counts towards W, so dropping
// it early could lose an acknowledged write.

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';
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
    expect([story.holds(A), story.holds(B)]).toEqual([all, all]);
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
    expect([story.holds(B), story.holds(C)]).toEqual([
      ['X', 'Y'],
      ['X', 'Y'],
    ]);
  });

  // @rule 20
  it('a hint survives a restart of its fallback', () => {
    const story = new Story({ seed: 3 });
    const { world, owners } = story;
    for (const owner of owners) world.crash(owner);
    world.run(3_000);
    story.written(story.put('p', 'X'));
    for (const node of story.fallbacks) world.restart(node);
    for (const owner of owners) world.restart(owner);
    world.run(5_000);
    story.untilDrained();
    expect(story.found(story.get('p')).values).toEqual(['X']);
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

  it('a fallback keeps a hint when the owner crashes between its commit and its acknowledgement', () => {
    const story = new Story({ seed: 4 });
    const { world, A } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'X'));
    world.restart(A);
    world.crashOn(A, { kind: 'hintPage' }, 'afterCommit');
    world.until(() => !world.isRunning(A), 10_000);
    expect(story.holds(A)).toEqual(['X']);
    expect(story.hints()).toBe(1);
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
  });

  it('a hint is delivered again when the owner crashes before its commit', () => {
    const story = new Story({ seed: 5 });
    const { world, A } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'X'));
    world.restart(A);
    world.crashOn(A, { kind: 'hintPage' }, 'beforeCommit');
    world.until(() => !world.isRunning(A), 10_000);
    expect(story.holds(A)).toEqual([]);
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    expect(story.holds(A)).toEqual(['X']);
  });

  it('a fallback hands off a thousand keys although pages are lost and acknowledgements duplicated', () => {
    const story = new Story({ seed: 6, storage: 4 });
    const { world, A } = story;
    world.crash(A);
    world.run(3_000);
    const keys = Array.from({ length: 1_000 }, (_, i) => keyNamed(`key ${i}`));
    const puts = keys.map((key, i) => story.put('p', `value ${i}`, { key }));
    for (const put of puts) story.written(put);
    story.settle();
    const held = story.hints();
    expect(held).toBeGreaterThan(500);
    world.tap({ kind: 'hintPage', where: () => world.random.next() < 0.2 }, 'drop');
    world.tap({ kind: 'hintAck', where: () => world.random.next() < 0.2 }, { copyAfterMs: 30 });
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    keys.forEach((key, i) =>
      expect(story.holds(A, key).length === 0 || story.holds(A, key)[0] === `value ${i}`).toBe(true),
    );
    expect(world.store(A).count('rows')).toBe(held);
  });
});

// @rule 5
describe('hint limits and corrupt hints', () => {
  // @rule 6
  it('a full fallback refuses a hint for a new key, and does not count towards W', () => {
    const story = new Story({ seed: 10, storage: 4, hintKeysMax: 1 });
    const { world, A, D } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'first', { w: 3 }));
    expect(story.row(D, 'hints')?.hintSlots).toBe(1);

    const second = story.anotherKey();
    const failure = story.failed(story.put('p', 'second', { key: second, w: 3, timeoutMs: 1_000 }));
    expect(failure).toMatchObject({ code: 'quorum_unavailable', need: 3, outcome: 'unknown' });
    expect(world.store(D).count('hints')).toBe(1);
  });

  // @rule 6
  it('a full fallback still accepts writes to a key that it already holds', () => {
    const story = new Story({ seed: 11, storage: 4, hintKeysMax: 1 });
    const { world, A } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'first', { w: 3 }));
    story.written(story.put('p', 'second', { w: 3 }));
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    expect(story.holds(A)).toEqual(['first', 'second']);
  });

  // @rule 6
  it('a coordinator uses the next fallback when the first is full', () => {
    const story = new Story({ seed: 12, storage: 5, hintKeysMax: 1 });
    const { world, A, D, E } = story;
    world.crash(A);
    world.run(3_000);
    story.written(story.put('p', 'first', { w: 3 }));
    story.settle(100);
    const second = story.anotherKey();
    story.written(story.put('p', 'second', { key: second, w: 3 }));
    expect([story.stateAt(D, 'hints', second), story.stateAt(E, 'hints', second)?.siblings.length]).toEqual([
      undefined,
      1,
    ]);
  });

  // Otherwise the holder would offer the hint, and send an empty page, every second.
  it('a hint that becomes corrupt raises one alarm and is no longer offered', () => {
    const story = new Story({ seed: 20, storage: 5 });
    const { world, A } = story;
    world.isolate(A);
    world.run(10_000);
    story.written(story.put('p', 'V', { w: 3 }));
    const holder = world.storage.find((node) => world.store(node).count('hints') > 0) ?? '';
    story.corrupt(holder, 'hints');
    world.heal();
    world.run(10_000);
    expect(world.logCount('hint_lost')).toBe(1);
    const offers = world.tap({ from: holder, to: A, kind: 'hintOffer' }, 'watch');
    world.run(60_000);
    expect(offers.seen).toBe(0);
  });
});

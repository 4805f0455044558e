// A fallback that holds nothing is no evidence that a key is absent (rule 7). If empty fallbacks counted
// towards R, an existing key would read as 404, and a delete without a context
// would delete nothing.
//
// The converse also holds: a write that exists only in hints must be found, although the owners know nothing
// of it.

import { describe, expect, it } from 'vitest';
import type { Failure } from '@circlet/coordinator/core/client.ts';
import { seeds } from '@circlet/shared/testing/cases.ts';
import { Story } from '../story.ts';

/** Writes X to all three owners, then partitions coordinator p from A and B. The fallbacks hold nothing. */
function onlyC(seed: number): Story {
  const story = new Story({ seed });
  story.written(story.put('p', 'X', { w: 3 }));
  story.settle();
  story.world.partition('p', [story.A, story.B]);
  return story;
}

const unavailable: Partial<Failure> = { code: 'quorum_unavailable' };

// @rule 7
describe('reads that reach only one owner and empty fallbacks (rule 7)', () => {
  for (const [when, waitMs] of [
    ['right after the partition', 0],
    ['after the coordinator has noticed the partition', 4_000],
  ] as const) {
    it(`a get finds the one reachable owner's value, but cannot report a key as missing, ${when}`, () => {
      const story = onlyC(4);
      story.world.run(waitMs);
      expect(story.found(story.get('p')).values).toEqual(['X']);
      expect(story.failed(story.get('p', { key: story.anotherKey() }))).toMatchObject(unavailable);
    });

    it(`a delete without a context fails with one reachable owner, ${when}`, () => {
      const story = onlyC(5);
      story.world.run(waitMs);
      const empty = story.anotherKey();
      expect(story.failed(story.remove('p', { key: empty }))).toMatchObject({
        ...unavailable,
        outcome: 'none',
      });
      // It also fails for a key that C has, because C's value may be stale. A context says exactly what to
      // delete, so that delete succeeds.
      expect(story.failed(story.remove('p'))).toMatchObject({ ...unavailable, outcome: 'none' });
      const { context } = story.found(story.get('p'));
      story.written(story.remove('p', { context }));
      story.world.heal();
      story.world.run(3_000);
      story.untilDrained();
      expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
    });
  }

  it('tombstones on one owner and on fallbacks are not enough for "not found"', () => {
    const story = onlyC(7);
    const { world, A, B, C } = story;
    world.partition([C, ...story.fallbacks], [A, B]);
    world.partition('q', [C, ...story.fallbacks]);
    world.run(4_000);
    // The key is deleted on p's side of the partition, and rewritten on q's side.
    const { context } = story.found(story.get('p'));
    story.written(story.remove('p', { context, w: 3 }));
    story.written(story.put('q', 'anew', { context, sloppy: false }));
    expect(story.failed(story.get('p'))).toMatchObject(unavailable);
    expect(story.failed(story.remove('p'))).toMatchObject(unavailable);
  });

  it('R owners without a row are enough for "not found"', () => {
    const story = new Story({ seed: 6 });
    expect(story.found(story.get('p')).values).toEqual([]);
    expect(story.response(story.remove('p')).kind).toBe('nothing');
    story.world.isolate(story.A);
    expect(story.found(story.get('p')).values).toEqual([]);
  });
});

/**
 * Writes X to C and to the last two fallbacks, as hints for A and B. Then C crashes, and A and B return, as
 * does D, the first fallback, which holds nothing.
 */
function writeOnlyInHints(seed: number) {
  const story = new Story({ seed, storage: 6 });
  const { world, A, B, C, D } = story;
  world.partition('p', [A, B]);
  world.partition([A, B], [C, ...story.fallbacks]);
  world.crash(D);
  world.run(4_000);
  const context = story.written(story.put('p', 'X', { w: 2 }));
  story.settle(100);
  expect(story.fallbacks.map((node) => story.stateAt(node, 'hints')?.siblings.length)).toEqual([
    undefined,
    1,
    1,
  ]);
  world.crash(C);
  world.restart(D);
  // Drop the hint pages, so that A and B cannot pull X.
  world.tap({ kind: 'hintPage' }, 'drop');
  world.heal();
  return { story, context };
}

// @rule 7
describe('a write that exists only in hints (rule 7)', () => {
  it("a read with the write's context finds it in hints, even before the owners were offered them", () => {
    for (const seed of seeds(20)) {
      const { story, context } = writeOnlyInHints(seed);
      const { world, A, B } = story;
      world.until(() => world.usable('p').includes(A) && world.usable('p').includes(B), 5_000);
      expect(story.found(story.get('p', { context })).values).toEqual(['X']);
    }
  });

  it("a read with the write's context finds it in hints through a coordinator that did not write it", () => {
    const { story, context } = writeOnlyInHints(11);
    const { world, A, B } = story;
    world.until(() => world.usable('q').includes(A) && world.usable('q').includes(B), 5_000);
    expect(story.found(story.get('q', { context })).values).toEqual(['X']);
  });

  it('a read without a context finds a write in hints once the owners have heard of them', () => {
    const { story } = writeOnlyInHints(12);
    story.world.run(3_000);
    expect(story.found(story.get('q')).values).toEqual(['X']);
  });

  it('a read with a context fails with stale_replicas only while no live node has the write', () => {
    const { story, context } = writeOnlyInHints(13);
    const { world } = story;
    for (const node of story.fallbacks) world.crash(node);
    world.run(3_000);
    expect(story.failed(story.get('q', { context }))).toEqual({ code: 'stale_replicas' });
    for (const node of story.fallbacks) world.restart(node);
    world.run(3_000);
    expect(story.found(story.get('q', { context })).values).toEqual(['X']);
  });
});

// @rule 7
it('a delete without a context fails if only one stale owner replies, since it would miss the newer value (rule 7)', () => {
  const story = new Story({ seed: 1, storage: 3 });
  const { world, A, B, C } = story;
  story.written(story.put('p', 'V1', { w: 3 }));
  story.settle();
  world.isolate(A);
  world.run(3_000);
  story.written(story.put('p', 'V2', { sloppy: false }));
  story.settle();
  world.heal();
  world.run(4_000);
  expect(story.holds(A)).toEqual(['V1']);
  const lost = world.tap({ from: [B, C], to: 'q', kind: 'readReply' }, 'drop');
  expect(story.failed(story.remove('q'))).toMatchObject({ code: 'quorum_unavailable', outcome: 'none' });
  lost.stop();
  expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V1', 'V2']);
});

// @rule 7
it('a conditional write is not started when its read has used up the timeout', () => {
  const story = new Story({ seed: 2 });
  const { world, A, B, C } = story;
  const context = story.written(story.put('p', 'V', { w: 3 }));
  story.settle();
  const late = world.tap({ from: A, to: 'q', kind: 'readReply' }, 'hold');
  world.tap({ from: [B, C], to: 'q', kind: 'readReply' }, 'drop');
  const leads = world.tap({ from: 'q', kind: 'lead' }, 'watch');
  const call = story.put('q', 'W', {
    timeoutMs: 1_000,
    context,
    condition: { kind: 'matches', etags: ['*'] },
  });
  world.run(900);
  late.release();
  expect(['precondition_failed', 'quorum_unavailable']).toContain(story.failed(call).code);
  world.run(500);
  expect(leads.seen).toBe(0);
  expect(story.holds(A)).toEqual(['V']);
});

// @rule 7
describe('a read while all owners hang and fallbacks hold an older value (rule 7)', () => {
  /** Leaves V1 in undelivered hints for `away` owners, and replaces it with V2 on all owners. */
  function replaced(away: number) {
    const story = new Story({ seed: 1 });
    const { world, owners } = story;
    const late = owners.slice(0, away);
    world.tap({ to: late, kind: 'hintOffer' }, 'drop');
    for (const owner of late) world.freeze(owner);
    if (away > 1) world.run(3_000);
    const context = story.written(story.put('p', 'V1'));
    world.run(100);
    for (const owner of late) world.thaw(owner);
    world.until(() => late.every((owner) => world.usable('p').includes(owner)), 2_000);
    story.written(story.put('p', 'V2', { context, w: 3, sloppy: false }));
    expect(story.fallbacks.filter((node) => story.holds(node).includes('V1'))).toHaveLength(away);
    return story;
  }

  it.each([
    { away: 1, r: undefined },
    { away: 2, r: 2 },
  ])(
    'a read waits for briefly hung owners instead of returning a stale hint, even with R hints: %j',
    ({ away, r }) => {
      const story = replaced(away);
      const { world, owners } = story;
      for (const owner of owners) world.freeze(owner);
      const call = story.get('q', r === undefined ? {} : { r });
      world.run(2_000);
      for (const owner of owners) world.thaw(owner);
      expect(story.found(call).values).toEqual(['V2']);
    },
  );

  it('a default read returns the stale hint if the owners hang until its deadline', () => {
    const story = replaced(1);
    for (const owner of story.owners) story.world.freeze(owner);
    const call = story.get('q');
    expect(story.found(call).values).toEqual(['V1']);
    expect(call.tookMs).toBeLessThan(5_100);
  });
});

// A bit that flips on the bus must not be stored. A value that was stored with one must give way to an intact copy.
// @rule 65

import { isDamaged } from '@circlet/shared/causality/key-state.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { describe, expect, it } from 'vitest';
import type { Frame } from '../../world/tap.ts';
import type { World } from '../../world/world.ts';
import { AtomicStory, put } from '../atomic/atomic-story.ts';
import { Story } from '../story.ts';

const NO_SCRUB = { everyMs: 1_000, bytesPerSecond: 2 ** 23, scrubRowsPerSecond: 0 };
const SCRUB = { ...NO_SCRUB, scrubRowsPerSecond: 500 };
const VALUE = 'the balance of Ada';

function withValue(repair = NO_SCRUB) {
  const story = new Story({ seed: 1, storage: 3, repair });
  story.written(story.put('p', VALUE, { w: 3 }));
  story.settle(5_000);
  return story;
}

function wipe(world: World, node: string) {
  world.crash(node);
  world.wipe(node);
  world.start(node);
  world.until(() => world.memberState(node) === 'refilling', 60_000);
}

function untilActive(world: World, node: string) {
  expect(world.until(() => world.memberState(node) === 'active', 60_000)).toBeDefined();
}

const damage = (story: Story, node: string) => story.world.damageValue(node, 'rows', locate(story.key));
const heldBy = (story: Story) => story.owners.map((node) => story.holds(node));

describe('a bit that flips on the bus', () => {
  it.each([
    ['value', () => Buffer.from(VALUE)],
    ['key', (story: Story) => Buffer.from(story.key)],
  ])('a refill fetches a row again whose %s was damaged on the way', (_, bytesOf) => {
    const story = withValue();
    const { world, A } = story;
    const target = bytesOf(story);
    const where = (_message: Message, frame: Frame) => {
      const at = Buffer.from(frame.bytes).indexOf(target);
      if (at >= 0) world.bus.deliverFlipped(frame, 8 * (at + target.length - 1));
      return at >= 0;
    };
    const damaged = world.tap({ to: A, kind: 'refillResponse', where, times: 1 }, 'drop');
    wipe(world, A);
    untilActive(world, A);
    expect([damaged.seen, world.logCount('bad_frame'), world.logCount('bad_state')]).toEqual([1, 1, 0]);
    expect(world.store(A).count('rows')).toBe(1);
    expect(story.holds(A)).toEqual([VALUE]);
  });
});

describe('a damaged value inside a sound row', () => {
  it.each([1, 2])('every get returns an intact copy, and repairs %i damaged owners', (count) => {
    const story = withValue();
    for (const owner of story.owners.slice(0, count)) damage(story, owner);
    for (let i = 0; i < 6; i++) expect(story.found(story.get('p')).values).toEqual([VALUE]);
    story.settle();
    expect(heldBy(story)).toEqual([[VALUE], [VALUE], [VALUE]]);
  });

  it('a get waits for a slow owner that has the only intact copy', () => {
    const story = withValue();
    damage(story, story.A);
    damage(story, story.B);
    story.world.freeze(story.C);
    const get = story.get('p', { timeoutMs: 2_000 });
    story.world.run(700);
    story.world.thaw(story.C);
    expect(story.found(get).values).toEqual([VALUE]);
  });

  it('the scrub has it repaired without a read', () => {
    const story = withValue(SCRUB);
    damage(story, story.A);
    damage(story, story.B);
    story.world.run(65_000);
    expect(heldBy(story)).toEqual([[VALUE], [VALUE], [VALUE]]);
    expect(['row_suspect', 'row_lost'].map((event) => story.world.logCount(event))).toEqual([2, 0]);
  });

  it('a new disk that gets it from its first source fetches the intact copy', () => {
    const story = withValue();
    const { world, A, B, C } = story;
    damage(story, A);
    const fromC = world.tap({ from: C, to: B, kind: ['refillResponse', 'rowsResponse'] }, 'drop');
    wipe(world, B);
    expect(world.until(() => story.row(B) !== undefined, 60_000)).toBeDefined();
    fromC.stop();
    untilActive(world, B);
    story.settle(10_000);
    expect(story.holds(B)).toEqual([VALUE]);
  });

  it('a sibling that only the damaged owners have is kept', () => {
    const story = withValue(SCRUB);
    const { world, A, B, C } = story;
    world.crash(C);
    damage(story, A);
    damage(story, B);
    story.written(story.put('p', 'later'));
    world.run(65_000);
    world.start(C);
    world.run(150_000);
    for (const held of heldBy(story)) expect(held.toSorted()).toEqual(['later', VALUE]);
  });

  it('a hint that has it is delivered, and its owner fetches the intact copy', () => {
    const story = new Story({ seed: 1, storage: 4, repair: NO_SCRUB });
    const { world, A, D } = story;
    world.tap({ kind: ['treeRoots', 'pushRequest'] }, 'drop');
    world.crash(A);
    world.run(10_000);
    story.written(story.put('p', VALUE, { w: 3 }));
    world.damageValue(D, 'hints', locate(story.key));
    world.start(A);
    story.untilDrained();
    story.settle(10_000);
    expect(story.holds(A)).toEqual([VALUE]);
  });

  it('without an intact copy, the owners raise an alarm and keep the row, and a delete replaces the value', () => {
    const story = withValue(SCRUB);
    for (const owner of story.owners) damage(story, owner);
    story.world.run(200_000);
    expect(story.world.logCount('row_lost')).toBeGreaterThan(0);
    expect(story.owners.map((node) => story.stateAt(node)?.siblings.length)).toEqual([1, 1, 1]);
    story.written(story.remove('p'));
    expect(story.found(story.get('p')).values).toEqual([]);
  });

  function withAtomicValue(...damaged: readonly ('A' | 'B')[]) {
    const atomic = new AtomicStory();
    atomic.written('p', put('old'));
    atomic.story.settle();
    for (const owner of damaged) atomic.world.damageValue(atomic[owner], 'rows', locate(atomic.key));
    return atomic;
  }

  it('an atomic key stays readable if two owners have it', () => {
    const atomic = withAtomicValue('A', 'B');
    for (let i = 0; i < 6; i++) expect(atomic.read('p')).toBe('old');
  });

  it('an atomic key stays readable and writable if a failed write has it on all owners', () => {
    const atomic = new AtomicStory({ repair: NO_SCRUB });
    const { world, story, A, B, key } = atomic;
    atomic.written('p', put('old'));
    story.settle();
    atomic.strand('p', put('loser'));
    world.damageValue(A, 'rows', locate(key));
    world.stop(A);
    world.run(5_000);
    atomic.written('q', put('winner'));
    world.start(A);
    world.run(70_000);
    expect(story.stateAt(B, 'rows', key)?.siblings.filter(isDamaged)).toHaveLength(1);
    expect(atomic.read('p')).toBe('winner');
    atomic.written('p', put('new'));
  });

  it('an atomic key stays writable if its lead has it', () => {
    const atomic = withAtomicValue('A');
    atomic.written('p', put('new'));
    expect([atomic.read('q'), atomic.world.logCount('bad_state')]).toEqual(['new', 0]);
  });
});

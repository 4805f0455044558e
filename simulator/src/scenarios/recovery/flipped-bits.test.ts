// A bit that flips on the bus must not be stored. A value that was stored with one must be repaired like a corrupt row.
// @rule 65

import { FrameBuilder } from '@circlet/shared/protocol/frame.ts';
import type { Message, MessageKind } from '@circlet/shared/protocol/message.ts';
import { flipped } from '@circlet/shared/testing/corruption.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { describe, expect, it } from 'vitest';
import { Frame } from '../../world/tap.ts';
import type { World } from '../../world/world.ts';
import { AtomicStory, put } from '../atomic/atomic-story.ts';
import { Story } from '../story.ts';

const NO_SCRUB = { everyMs: 1_000, bytesPerSecond: 2 ** 23, scrubRowsPerSecond: 0 };
const VALUE = 'the balance of Ada';

function withValue(repair = NO_SCRUB, storage = 3) {
  const story = new Story({ seed: 1, storage, repair });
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

function replaceDisk(world: World, node: string) {
  wipe(world, node);
  untilActive(world, node);
}

const damage = (story: Story, node: string) => story.world.damageValue(node, 'rows', locate(story.key));
const flipLast = (bytes: Uint8Array) => flipped(bytes, -1);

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
    replaceDisk(world, A);
    expect([damaged.seen, world.logCount('bad_frame'), world.logCount('bad_state')]).toEqual([1, 1, 0]);
    expect(world.store(A).count('rows')).toBe(1);
    expect(story.holds(A)).toEqual([VALUE]);
  });
});

describe('a damaged value in a sound frame, as from a sender with faulty memory', () => {
  /** Damages the value in each message of this kind to the node. */
  function damageFor(world: World, to: string, kind: MessageKind) {
    const damaged = (message: Message): Message => {
      if (message.kind !== kind) return message;
      if (message.kind === 'lead') return { ...message, body: flipLast(message.body) };
      if (message.kind === 'merge' || message.kind === 'vote')
        return { ...message, state: flipLast(message.state) };
      if (message.kind !== 'refillResponse') return message;
      return {
        ...message,
        entries: message.entries.map((each) => ({ ...each, state: flipLast(each.state) })),
      };
    };
    const where = (_: Message, frame: Frame) => {
      const builder = new FrameBuilder();
      builder.begin(frame.header);
      for (const message of frame.messages) builder.add(damaged(message));
      world.bus.forward(new Frame(frame.from, frame.to, builder.finish()), 0);
      return true;
    };
    return world.tap({ to, kind, where }, 'drop');
  }

  it.each(['lead', 'merge'] as const)('no owner stores it from a %s request', (kind) => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    for (const node of story.owners) damageFor(world, node, kind);
    story.failed(story.put('p', VALUE));
    expect(world.logCount('bad_state')).toBeGreaterThan(0);
    expect(new Set(story.owners.flatMap((node) => story.holds(node)))).toEqual(
      new Set(kind === 'lead' ? [] : [VALUE]),
    );
  });

  it('no owner votes for it', () => {
    const atomic = new AtomicStory();
    const { world, A, B, C } = atomic;
    atomic.written('p', put('old'));
    damageFor(world, C, 'vote');
    atomic.written('p', put('new'));
    world.run(100);
    expect([A, B, C].map((node) => atomic.holds(node))).toEqual(['new', 'new', 'old']);
  });

  it('a refill asks for it again, until it arrives intact', () => {
    const story = withValue();
    const { world, A } = story;
    world.tap({ kind: ['treeRoots', 'rowsResponse'] }, 'drop');
    const damaging = damageFor(world, A, 'refillResponse');
    wipe(world, A);
    world.run(20_000);
    expect([world.memberState(A), story.holds(A)]).toEqual(['refilling', []]);
    damaging.stop();
    untilActive(world, A);
    expect(story.holds(A)).toEqual([VALUE]);
  });
});

describe('a damaged value inside a sound row', () => {
  it.each([0, 1, 2])('every get returns an intact copy, and owner %i is repaired', (index) => {
    const story = withValue();
    const owner = story.owners[index] as string;
    damage(story, owner);
    for (let i = 0; i < 6; i++) expect(story.found(story.get('p')).values).toEqual([VALUE]);
    story.settle();
    expect(story.holds(owner)).toEqual([VALUE]);
    expect(story.world.logCount('row_suspect')).toBeGreaterThan(0);
  });

  it('the scrub has it repaired without a read', () => {
    const story = withValue({ ...NO_SCRUB, scrubRowsPerSecond: 500 });
    damage(story, story.A);
    damage(story, story.B);
    story.world.run(150_000);
    expect(story.owners.map((node) => story.holds(node))).toEqual([[VALUE], [VALUE], [VALUE]]);
    expect(story.owners.some((node) => story.isSuspect(node))).toBe(false);
    expect(story.world.logCount('row_lost') + story.world.logCount('rows_vanished')).toBe(0);
  });

  it('a source does not send it to a new disk', () => {
    const story = withValue();
    const { world, A, B, C } = story;
    damage(story, A);
    // Otherwise the intact copy could come first.
    const fromC = world.tap({ from: C, to: B, kind: ['refillResponse', 'rowsResponse'] }, 'drop');
    wipe(world, B);
    world.run(10_000);
    fromC.stop();
    untilActive(world, B);
    story.settle();
    expect([A, B, C].map((node) => story.holds(node))).toEqual([[VALUE], [VALUE], [VALUE]]);
    expect(world.logCount('bad_state')).toBe(0);
  });

  it('an atomic key stays readable and writable if its lead has the damaged value', () => {
    const atomic = new AtomicStory();
    atomic.written('p', put('old'));
    atomic.story.settle();
    atomic.world.damageValue(atomic.A, 'rows', locate(atomic.key));
    for (let i = 0; i < 6; i++) expect(atomic.read('p')).toBe('old');
    atomic.written('p', put('new'));
    expect(atomic.read('q')).toBe('new');
  });

  it('a fallback drops a damaged hint, which its owner would never acknowledge', () => {
    const story = new Story({ seed: 1, storage: 4, repair: NO_SCRUB });
    const { world, A, D } = story;
    world.crash(A);
    world.run(10_000);
    story.written(story.put('p', VALUE, { w: 3 }));
    world.damageValue(D, 'hints', locate(story.key));
    world.start(A);
    story.untilDrained();
    expect(world.until(() => story.holds(A).length > 0, 60_000)).toBeDefined();
    expect(story.holds(A)).toEqual([VALUE]);
  });
});

import { describe, expect, it } from 'vitest';
import { keyNamed } from '../story.ts';
import { Watcher } from '../watcher.ts';
import { WatchStory } from './watch-story.ts';

/** Counts the objects and the entries of collections that can be reached from `root`. */
function sizeOf(root: unknown): number {
  const reached = new Set([root]);
  let size = 0;
  for (const each of reached) {
    if (typeof each !== 'object' || each === null || ArrayBuffer.isView(each)) continue;
    const parts = each instanceof Map || each instanceof Set ? [...each] : Object.values(each);
    size += parts.length;
    for (const part of parts) reached.add(part);
  }
  return size;
}

// @rule 34, 37
describe('the cost of watches', () => {
  it('no changes frame is sent before the first watcher, or after the last has left', () => {
    const story = new WatchStory();
    const { world } = story;
    const frames = () => {
      const tap = world.tap({ kind: ['changes', 'changed'] }, 'watch');
      story.set('key', `at ${world.nowMs}`);
      world.run(10_000);
      tap.stop();
      return tap.seen;
    };
    expect(frames()).toBe(0);
    const watcher = story.watch('p');
    expect(frames()).toBeGreaterThan(0);
    watcher.disconnect();
    world.run(6_000);
    expect(frames()).toBe(0);
  });

  it('1,000 watchers of one key on one coordinator cause one read per change', () => {
    const story = new WatchStory();
    const { world } = story;
    const range = { key: story.key, isPrefix: false };
    // A read that overtook the write's replication would ask the differing owners a second time.
    world.bus.hopMs = () => 0.25;
    const watchers = Array.from({ length: 1_000 }, () => new Watcher(story, range).connect('p'));
    world.run(1_000);
    const readsOf = (act: () => void) => {
      const tap = world.tap({ from: 'p', kind: 'read' }, 'watch');
      act();
      world.run(1_000);
      tap.stop();
      return tap.frames.flatMap(({ messages }) => messages.filter(({ kind }) => kind === 'read')).length;
    };
    for (const value of ['X', 'Y', 'Z']) {
      const reads = readsOf(() => story.set('key', value));
      expect(new Set(watchers.map((watcher) => story.copyOf(watcher)['key']))).toEqual(new Set([value]));
      expect(reads).toBeLessThanOrEqual(readsOf(() => story.get('p')));
    }
  });

  it('a client that stops pulling holds bounded memory, delays no other, and catches up later', () => {
    const story = new WatchStory();
    const { world } = story;
    const [stalled, reading] = [story.watch('p'), story.watch('p')];
    stalled.pause();
    let count = 0;
    const sizeAfter = (writes: number) => {
      for (let i = 0; i < writes; i++) story.put('q', 'X', { key: keyNamed(`key ${count++}`) });
      world.run(1_000);
      expect(reading.copy.size).toBe(count);
      return sizeOf(world.machineOf('p'));
    };
    const before = sizeAfter(1_100);
    expect(sizeAfter(1_000) - before).toBeLessThan(100);
    stalled.resume();
    world.run(2_000);
    expect(story.copyOf(stalled)).toEqual(story.copyOf(reading));
  });
});

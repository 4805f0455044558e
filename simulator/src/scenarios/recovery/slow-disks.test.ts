// On a slow disk a node syncs in the background and keeps serving reads. It must not show or acknowledge a
// write that a power cut could still undo.

import { afterEach, expect, it } from 'vitest';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { Story } from '../story.ts';

const SYNC_MS = 20;
const disks: SqliteDisk[] = [];

afterEach(() => {
  for (const disk of disks.splice(0)) disk.remove();
});

/** Returns a cluster whose only node is syncing the put of `new` over `old`. Another key holds `other`. */
function syncing() {
  const story = new Story({
    seed: 1,
    storage: 1,
    replicas: 1,
    syncMs: SYNC_MS,
    disks: (id) => {
      const disk = new SqliteDisk(id);
      disks.push(disk);
      return disk;
    },
  });
  const { world, A } = story;
  const otherKey = story.anotherKey();
  story.written(story.put('p', 'other', { key: otherKey }));
  const context = story.written(story.put('p', 'old'));
  const put = story.put('p', 'new', { context });
  expect(world.until(() => world.isSyncing(A), 1_000)).toBeDefined();
  return { story, world, A, put, otherKey };
}

it('a read of another key does not wait for the sync of a write', () => {
  const { story, world, A, put, otherKey } = syncing();
  expect(story.found(story.get('q', { key: otherKey })).values).toEqual(['other']);
  expect(world.isSyncing(A)).toBe(true);
  expect(put.isDone).toBe(false);
  story.written(put);
});

// @rule 20
it('a read of a key waits until the write of that key is synced', () => {
  const { story, world, A } = syncing();
  expect(story.found(story.get('q')).values).toEqual(['new']);
  expect(world.isSyncing(A)).toBe(false);
});

// @rule 20
it('a write that a power cut undoes during its sync was neither acknowledged nor shown', () => {
  const { story, world, A, put } = syncing();
  const get = story.get('q');
  world.run(SYNC_MS / 2);
  world.cutPower(A);
  expect(story.response(put).kind).toBe('failed');
  expect(story.response(get).kind).toBe('failed');
  world.start(A);
  story.settle(5_000);
  expect(world.store(A).mayHaveLostCommits).toBe(false);
  expect(story.found(story.get('q')).values).toEqual(['old']);
});

it('a node that is stopped during a sync keeps the write', () => {
  const { story, world, A } = syncing();
  world.stop(A);
  expect(story.holds(A)).toEqual(['new']);
});

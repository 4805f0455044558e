// A restored backup is stale, so its node is treated like one with an empty disk: it is not authoritative
// until it has been refilled from every other owner. When all disks are lost, the new cluster ends up with
// the union of the backups.

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false } as const;
const REPAIR = { everyMs: 5_000, bytesPerSecond: 2 ** 20, scrubRowsPerSecond: 500 };

/**
 * Crashes every pod, including the coordinators, which would otherwise remember the old cluster's topology.
 */
function crashAll({ world }: Story): void {
  for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
}

const areActive = ({ world }: Story) => world.storage.every((id) => world.memberState(id) === 'active');

describe('restoring one node from a backup', () => {
  it('a backup from just after a reap round lacks the tombstone that the round drops, although its node has not pruned yet', () => {
    const story = new Story({ seed: 9, storage: 3, repair: { ...REPAIR, reapEveryMs: 70_000 } });
    const { world, A } = story;
    const context = story.written(story.put('p', 'old', { w: 3 }));
    story.written(story.remove('p', { context, w: 3 }));
    world.run(2_000);
    story.written(story.put('p', 'beside', { w: 3 }));
    expect(world.until(() => world.node(A).topology?.reaped !== undefined, 200_000)).toBeDefined();
    expect(story.stateAt(A)?.siblings).toHaveLength(2);
    const backup = world.takeBackup(A);
    world.crash(A);
    world.restore(A, backup);
    expect(story.stateAt(A)?.siblings.map(({ deleted }) => deleted)).toEqual([false]);
  });

  it('a restored backup undoes no later write or delete, and its node is authoritative only after the refill', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, A, B, C } = story;
    const [deleted, kept] = [story.anotherKey(), keyNamed('kept')];
    const old = story.written(story.put('p', 'old', { w: 3 }));
    const gone = story.written(story.put('p', 'gone', { key: deleted, w: 3 }));
    story.written(story.put('p', 'kept', { key: kept, w: 3 }));
    const backup = world.takeBackup(A);
    world.run(120_000);
    story.written(story.put('p', 'new', { context: old, w: 3 }));
    story.written(story.remove('p', { key: deleted, context: gone, w: 3 }));
    world.crash(A);
    world.restore(A, backup);
    expect(story.holds(A)).toEqual(['old']);
    expect(story.holds(A, deleted)).toEqual(['gone']);
    const refill = world.tap({ to: A, kind: 'refillResponse' }, 'drop');
    world.start(A);
    world.until(() => refill.seen > 0, 60_000);
    expect(world.memberState(A)).toBe('refilling');
    world.partition(['p', 'q', A, B], [C]);
    // A has stale rows for both keys, which must not count.
    expect(story.failed(story.get('p', strict))).toMatchObject({ got: 1, need: 2 });
    expect(story.failed(story.get('p', { ...strict, key: deleted }))).toMatchObject({ got: 1, need: 2 });
    refill.stop();
    world.heal();
    expect(world.until(() => areActive(story), 60_000)).toBeDefined();
    for (const node of [A, B, C]) {
      expect(story.holds(node)).toEqual(['new']);
      expect(story.holds(node, deleted)).toEqual([]);
    }
    expect(story.found(story.get('q', { r: 3, ...strict, key: kept })).values).toEqual(['kept']);
  });

  it('a restored disk is admitted only once: after it was replaced in turn, it is refused', () => {
    const story = new Story({ seed: 3, storage: 3 });
    const { world, A } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    const backup = world.takeBackup(A);
    world.crash(A);
    world.restore(A, backup);
    world.start(A);
    expect(world.until(() => areActive(story), 60_000)).toBeDefined();
    const restored = world.cloneDisk(A);
    world.crash(A);
    world.wipe(A);
    world.start(A);
    expect(world.until(() => areActive(story), 60_000)).toBeDefined();
    world.crash(A);
    world.replaceDisk(A, restored);
    world.start(A);
    world.run(60_000);
    expect(world.memberState(A)).toBe('stranger');
  });
});

describe('restoring a cluster that lost all its disks', () => {
  it('a restored cluster has every write that any backup has, and never answers "not found" for one meanwhile', () => {
    const story = new Story({ seed: 2, storage: 3 });
    const { world, A, B, C } = story;
    const second = story.anotherKey();
    const early = world.takeBackup(B);
    world.partition([C], ['p', A, B]);
    story.written(story.put('p', 'on A and B', { w: 2, ...strict }));
    const [backupA, backupC] = [world.takeBackup(A), world.takeBackup(C)];
    crashAll(story);
    world.heal();
    world.restore(A, backupA);
    world.restore(B, early);
    world.restore(C, backupC);
    const refill = world.tap({ from: A, kind: 'refillResponse' }, 'drop');
    world.startAll();
    world.run(20_000);
    expect(story.failed(story.get('p', strict))).toMatchObject({ need: 2 });
    refill.stop();
    expect(world.until(() => areActive(story), 120_000)).toBeDefined();
    for (const node of [A, B, C]) expect(story.holds(node)).toEqual(['on A and B']);
    expect(story.found(story.get('p', { ...strict, key: second })).values).toEqual([]);
  });

  it('backups restored to the wrong nodes still deliver every key to its owners', () => {
    const story = new Story({ seed: 4, storage: 5, repair: REPAIR });
    const { world } = story;
    const keys = Array.from({ length: 40 }, (_, i) => keyNamed(`key ${i}`));
    for (const [i, key] of keys.entries()) story.written(story.put('p', `v${i}`, { key, w: 3 }));
    const backups = world.storage.map((id) => world.takeBackup(id));
    crashAll(story);
    // Three of the five backups are left, which together hold every key. Each is restored to the next node.
    for (const [i, id] of world.storage.entries()) {
      const backup = backups[i - 1];
      if (i === 0 || i > 3 || backup === undefined) world.wipe(id);
      else world.restore(id, backup);
    }
    world.startAll();
    expect(world.until(() => areActive(story), 120_000)).toBeDefined();
    story.untilDrained();
    for (const [i, key] of keys.entries()) {
      expect(story.found(story.get('p', { r: 3, ...strict, key })).values).toEqual([`v${i}`]);
      expect(world.storage.filter((id) => story.row(id, 'rows', key) !== undefined)).toHaveLength(3);
    }
  });
});

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false } as const;
const REPAIR = { everyMs: 5_000, bytesPerSecond: 2 ** 20, scrubRowsPerSecond: 500 };

/** All pods die, and coordinators with them: they would remember the topology of the cluster that was. */
function endAll({ world }: Story): void {
  for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
}

const isWhole = ({ world }: Story) => world.storage.every((id) => world.memberState(id) === 'active');

describe('a backup that is restored to a new disk', () => {
  it('undoes no write and no delete since, and the pod vouches again when it has them', () => {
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
    expect([story.holds(A), story.holds(A, deleted)]).toEqual([['old'], ['gone']]);
    const refill = world.tap({ to: A, kind: 'refillResponse' }, 'drop');
    world.start(A);
    world.until(() => refill.seen > 0, 60_000);
    expect(world.memberState(A)).toBe('refilling');
    world.partition(['p', 'q', A, B], [C]);
    // A has something for both keys, and may not be asked.
    expect(story.failed(story.get('p', strict))).toMatchObject({ got: 1, need: 2 });
    expect(story.failed(story.get('p', { ...strict, key: deleted }))).toMatchObject({ got: 1, need: 2 });
    refill.stop();
    world.heal();
    expect(world.until(() => isWhole(story), 60_000)).toBeDefined();
    for (const node of [A, B, C])
      expect([story.holds(node), story.holds(node, deleted)]).toEqual([['new'], []]);
    expect(story.found(story.get('q', { r: 3, ...strict, key: kept })).values).toEqual(['kept']);
  });

  it('is taken back once: when that disk is replaced in turn, its rows are wanted no more', () => {
    const story = new Story({ seed: 3, storage: 3 });
    const { world, A } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    const backup = world.takeBackup(A);
    world.crash(A);
    world.restore(A, backup);
    world.start(A);
    expect(world.until(() => isWhole(story), 60_000)).toBeDefined();
    const restored = world.cloneDisk(A);
    world.crash(A);
    world.wipe(A);
    world.start(A);
    expect(world.until(() => isWhole(story), 60_000)).toBeDefined();
    world.crash(A);
    world.replaceDisk(A, restored);
    world.start(A);
    world.run(60_000);
    expect(world.memberState(A)).toBe('stranger');
  });
});

describe('a cluster that lost all its disks', () => {
  it('has all that one backup or another has, and answers "not found" to nothing of it meanwhile', () => {
    const story = new Story({ seed: 2, storage: 3 });
    const { world, A, B, C } = story;
    const second = story.anotherKey();
    const early = world.takeBackup(B);
    world.partition([C], ['p', A, B]);
    story.written(story.put('p', 'on A and B', { w: 2, ...strict }));
    const [ofA, ofC] = [world.takeBackup(A), world.takeBackup(C)];
    endAll(story);
    world.heal();
    world.restore(A, ofA);
    world.restore(B, early);
    world.restore(C, ofC);
    const refill = world.tap({ from: A, kind: 'refillResponse' }, 'drop');
    world.startAll();
    world.run(20_000);
    expect(story.failed(story.get('p', strict))).toMatchObject({ need: 2 });
    refill.stop();
    expect(world.until(() => isWhole(story), 120_000)).toBeDefined();
    for (const node of [A, B, C]) expect(story.holds(node)).toEqual(['on A and B']);
    expect(story.found(story.get('p', { ...strict, key: second })).values).toEqual([]);
  });

  it('also when a pod is given the backup of another: what it does not own reaches those who do', () => {
    const story = new Story({ seed: 4, storage: 5, repair: REPAIR });
    const { world } = story;
    const keys = Array.from({ length: 40 }, (_, i) => keyNamed(`key ${i}`));
    for (const [i, key] of keys.entries()) story.written(story.put('p', `v${i}`, { key, w: 3 }));
    const backups = world.storage.map((id) => world.takeBackup(id));
    endAll(story);
    // Three of five are left, which have a copy of everything between them, and each goes to the next pod.
    for (const [i, id] of world.storage.entries()) {
      const backup = backups[i - 1];
      if (i === 0 || i > 3 || backup === undefined) world.wipe(id);
      else world.restore(id, backup);
    }
    world.startAll();
    expect(world.until(() => isWhole(story), 120_000)).toBeDefined();
    story.untilDrained();
    for (const [i, key] of keys.entries()) {
      expect(story.found(story.get('p', { r: 3, ...strict, key })).values).toEqual([`v${i}`]);
      expect(world.storage.filter((id) => story.row(id, 'rows', key) !== undefined)).toHaveLength(3);
    }
  });
});

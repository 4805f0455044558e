// An acknowledged operation on an atomic key can be lost once a majority of the key's owners have lost data
// before repair. The cluster cannot prevent that, so it raises the alarm `majority_lost`.

import { UNATTENDED } from '@circlet/storage/core/backup/restored-store.ts';
import { IN_FLIGHT_MS_MAX } from '@circlet/storage/core/replica/replica.ts';
import { expect, it, onTestFinished } from 'vitest';
import { memoryDisk, restoredId, restoreOnto } from '../../world/disk.ts';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import type { World } from '../../world/world.ts';
import { Story } from '../story.ts';

/** The nodes that raised the alarm, and the distinct lists of nodes that they blamed. */
function alarmsIn(world: World) {
  const alarms = world.alarms.filter(({ notice }) => notice.event === 'majority_lost');
  return {
    raisedBy: alarms.map(({ pod }) => pod).toSorted(),
    blamed: [...new Set(alarms.map(({ notice }) => notice.fields?.['nodes']))],
  };
}

const NO_ALARMS = { raisedBy: [], blamed: [] };
const listOf = (...nodes: string[]) => nodes.toSorted().join(',');

function wipe(world: World, ...nodes: string[]): void {
  for (const node of nodes) world.crash(node);
  for (const node of nodes) world.wipe(node);
  for (const node of nodes) world.start(node);
}

function truncateWal(world: World, node: string): void {
  world.crash(node);
  world.changeDisk(node, (disk) => expect(disk.flipWalBit?.(world.random.next)).toBe(true));
  world.start(node);
}

function untilRepaired(world: World): void {
  const isRepaired = (node: string) =>
    world.memberState(node) === 'active' && !world.store(node).mayHaveLostCommits;
  expect(world.until(() => world.storage.every(isRepaired), IN_FLIGHT_MS_MAX + 60_000)).toBeDefined();
}

function onSqlite(seed: number): Story {
  const story = new Story({
    seed,
    storage: 3,
    disks: (id) => {
      const disk = new SqliteDisk(id);
      onTestFinished(() => disk.remove());
      return disk;
    },
  });
  story.written(story.put('p', 'V', { w: 3 }));
  return story;
}

it('when two of three owners lose their disks, a write that only they had is gone and the members raise an alarm', () => {
  const story = new Story({ seed: 1, storage: 5 });
  const { world, A, B, C } = story;
  for (const to of [C, ...story.fallbacks]) world.tap({ to, kind: ['lead', 'merge'] }, 'drop');
  story.written(story.put('p', 'V', { sloppy: false }));
  world.run(6_000);
  wipe(world, A, B);
  untilRepaired(world);
  expect([A, B, C].flatMap((node) => story.holds(node))).toEqual([]);
  expect(alarmsIn(world)).toEqual({ raisedBy: world.storage.toSorted(), blamed: [listOf(A, B)] });
});

it('a coordinator learns of a lost majority even if it and every node restarted after the refill', () => {
  const { world, A, B, C } = new Story({ seed: 2, storage: 5 });
  wipe(world, A, B);
  untilRepaired(world);
  world.run(2_000);
  for (const pod of [...world.storage, 'p']) world.restart(pod);
  world.run(5_000);
  expect(world.coordinator('p').statusOf(C).majorityLoss?.nodes).toEqual([A, B].toSorted());
});

it('disks that are lost one at a time, each after the previous refill, raise no alarm of a lost majority', () => {
  const story = new Story({ seed: 3, storage: 3 });
  const { world, owners } = story;
  story.written(story.put('p', 'V'));
  for (const node of owners) {
    wipe(world, node);
    untilRepaired(world);
  }
  expect(owners.map((node) => story.holds(node))).toEqual([['V'], ['V'], ['V']]);
  expect(alarmsIn(world)).toEqual(NO_ALARMS);
});

it('a disk that is restored from a backup during the refill of another owner raises the alarm', () => {
  const { world, A, B } = new Story({ seed: 4, storage: 3 });
  const backup = world.takeBackup(B);
  const refill = world.tap({ to: A, kind: 'refillResponse' }, 'drop');
  wipe(world, A);
  world.until(() => refill.seen > 0, 60_000);
  expect(alarmsIn(world)).toEqual(NO_ALARMS);
  world.crash(B);
  world.restore(B, backup);
  world.start(B);
  refill.stop();
  untilRepaired(world);
  expect(alarmsIn(world).blamed).toEqual([listOf(A, B)]);
});

/** Stops a cluster that has one value, and gives each node a new disk with its backup. */
function restoredCluster(seed: number, isUnattended = false): Story {
  const story = new Story({ seed, storage: 3 });
  const { world } = story;
  story.written(story.put('p', 'V', { w: 3 }));
  const backups = world.storage.map((node) => [node, world.takeBackup(node)] as const);
  for (const pod of [...world.coordinators, ...world.storage]) world.crash(pod);
  for (const [i, [node, backup]] of backups.entries()) {
    const disk = restoreOnto(memoryDisk(restoredId(`${i}`.repeat(32))), backup, world.clusterKey);
    const store = disk.open();
    store.begin();
    if (isUnattended) store.writeMeta(UNATTENDED, Uint8Array.of(1));
    store.commit();
    world.replaceDisk(node, disk);
  }
  return story;
}

it('a requested restore of a whole cluster raises no alarm, but a later loss of two disks does', () => {
  const story = restoredCluster(7);
  const { world, A, B } = story;
  world.startAll();
  untilRepaired(world);
  expect(story.holds(A)).toEqual(['V']);
  expect(alarmsIn(world)).toEqual(NO_ALARMS);
  const refill = world.tap({ to: A, kind: 'refillResponse' }, 'drop');
  wipe(world, A);
  world.until(() => refill.seen > 0, 60_000);
  wipe(world, B);
  world.until(() => alarmsIn(world).blamed.length > 0, 60_000);
  expect(alarmsIn(world).blamed).toEqual([listOf(A, B)]);
});

it('a cluster that has restored itself unattended raises the alarm', () => {
  const { world } = restoredCluster(8, true);
  world.startAll();
  untilRepaired(world);
  expect(alarmsIn(world).raisedBy).toEqual(world.storage.toSorted());
});

it('a disk that is lost before a requested restore has ended raises the alarm', () => {
  const { world, A } = restoredCluster(9);
  world.tap({ kind: 'refillResponse' }, 'drop');
  world.startAll();
  world.run(10_000);
  expect(alarmsIn(world)).toEqual(NO_ALARMS);
  wipe(world, A);
  world.until(() => alarmsIn(world).blamed.length > 0, 60_000);
  expect(alarmsIn(world).blamed).toEqual([listOf(...world.storage)]);
});

it('two owners with truncated WALs raise the alarm, although no topology shows their losses', () => {
  const { world, A, B } = onSqlite(5);
  truncateWal(world, A);
  truncateWal(world, B);
  world.run(5_000);
  expect(alarmsIn(world)).toEqual({ raisedBy: [A, B].toSorted(), blamed: [listOf(A, B)] });
});

it('a truncated WAL raises the alarm only if another owner loses its disk before the recovery', () => {
  const story = onSqlite(6);
  const { world, A, B } = story;
  truncateWal(world, A);
  untilRepaired(world);
  wipe(world, B);
  untilRepaired(world);
  expect(alarmsIn(world)).toEqual(NO_ALARMS);
  story.written(story.put('p', 'W', { w: 3 }));
  truncateWal(world, A);
  wipe(world, B);
  untilRepaired(world);
  expect(alarmsIn(world).blamed).toEqual([listOf(A, B)]);
});

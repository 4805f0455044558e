// A backup from before the last reap round is both dangerous and valuable: it has values whose tombstones are
// gone, and it may have the only copy of others. A restored node therefore drops such rows wherever an intact
// owner exists, and keeps them only where none does.

import { must } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { SliceCost } from '@circlet/storage/core/background/slice-cost.ts';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false } as const;
const deleted = keyNamed('deleted');
const options = {
  storage: 7,
  repair: { everyMs: 5_000, bytesPerSecond: 2 ** 20, scrubRowsPerSecond: 500, reapEveryMs: 100_000 },
  skew: () => ({ monoMs: 0, wallMs: 1.8e12 }),
};

function untilReaped({ world }: Story): void {
  expect(world.until(() => world.newest?.reaped !== undefined, 400_000)).toBeDefined();
  world.run(10_000);
}

function untilActive({ world }: Story): void {
  const areActive = () => world.storage.every((id) => world.memberState(id) === 'active');
  expect(world.until(areActive, 300_000)).toBeDefined();
}

function untilRefilling({ world }: Story, id: string): void {
  expect(world.until(() => world.memberState(id) === 'refilling', 60_000)).toBeDefined();
}

/** Writes V and a second key, backs up every node, then deletes the second key and waits for a reap round. */
function backedUpAndReaped(seed: number) {
  const story = new Story({ seed, ...options });
  const { world } = story;
  story.written(story.put('p', 'V', { w: 3 }));
  const context = story.written(story.put('p', 'gone', { key: deleted, w: 3 }));
  const backups = new Map(world.storage.map((id) => [id, world.takeBackup(id)]));
  story.written(story.remove('p', { key: deleted, context, w: 3 }));
  untilReaped(story);
  const restore = (id: string) => {
    world.restore(id, must(backups.get(id), 'every node has a backup'));
    world.start(id);
  };
  return { story, restore };
}

afterEach(() => void vi.restoreAllMocks());

describe('backups from before a reap round', () => {
  it('old backups restore a key whose owners all lost their disks', () => {
    const { story, restore } = backedUpAndReaped(5);
    for (const id of story.owners) story.world.crash(id);
    for (const id of story.owners) restore(id);
    untilActive(story);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('old backups restore a key even after its owners were refilled from empty disks', () => {
    const { story, restore } = backedUpAndReaped(5);
    const { world, owners } = story;
    for (const id of owners) world.crash(id);
    for (const id of owners) world.wipe(id);
    for (const id of owners) world.start(id);
    untilRefilling(story, must(owners.at(-1), 'an owner'));
    expect(world.logCount('all_copies_lost')).toBeGreaterThan(0);
    untilActive(story);
    for (const id of owners) {
      world.crash(id);
      restore(id);
      untilRefilling(story, id);
      untilActive(story);
    }
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('a later backup restores a key that the first restored backup lacked', () => {
    const story = new Story({ seed: 9, ...options });
    const { world, A, B, C } = story;
    const early = world.takeBackup(A);
    story.written(story.put('p', 'V', { w: 3 }));
    const context = story.written(story.put('p', 'gone', { key: deleted, w: 3 }));
    const late = world.takeBackup(B);
    story.written(story.remove('p', { key: deleted, context, w: 3 }));
    untilReaped(story);
    for (const id of [A, B, C]) world.crash(id);
    world.restore(A, early);
    for (const id of [B, C]) world.wipe(id);
    for (const id of [A, B, C]) world.start(id);
    untilRefilling(story, A);
    untilActive(story);
    world.crash(B);
    world.restore(B, late);
    world.start(B);
    untilRefilling(story, B);
    untilActive(story);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('a node restored from an old backup waits for the other owners, and then drops a value that they reaped', () => {
    const { story, restore } = backedUpAndReaped(6);
    const { world } = story;
    const [first = '', ...others] = story.preferences(deleted).owners;
    for (const id of [first, ...others]) world.crash(id);
    restore(first);
    untilRefilling(story, first);
    world.run(30_000);
    expect(story.holds(first, deleted)).toEqual(['gone']);
    const read = story.get('p', { ...strict, key: deleted, timeoutMs: 500 });
    expect(story.failed(read)).toMatchObject({ got: 0 });
    for (const id of others) world.start(id);
    untilActive(story);
    for (const id of [first, ...others]) expect(story.holds(id, deleted)).toEqual([]);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('a restored node sends no old row to an owner that refills while the intact owner is down', () => {
    const { story, restore } = backedUpAndReaped(6);
    const { world } = story;
    const [restored = '', wiped = '', intact = ''] = story.preferences(deleted).owners;
    for (const id of [restored, wiped, intact]) world.crash(id);
    restore(restored);
    untilRefilling(story, restored);
    world.wipe(wiped);
    world.start(wiped);
    untilRefilling(story, wiped);
    world.run(30_000);
    expect(story.holds(restored, deleted)).toEqual(['gone']);
    expect(story.holds(wiped, deleted)).toEqual([]);
    world.start(intact);
    untilActive(story);
    for (const id of [restored, wiped, intact]) expect(story.holds(id, deleted)).toEqual([]);
  });

  it('a restored node stops dropping old rows when the only intact owner dies', () => {
    const story = new Story({ seed: 7, ...options });
    const { world, A, B, C } = story;
    const vnodeOfKey = (key: FullKey) => vnodeOf(positionOf(key), world.newest?.owners.length ?? 0);
    const keys = Array.from({ length: 4_000 }, (_, i) => keyNamed(`m${i}`))
      .filter((key) => vnodeOfKey(key) === vnodeOfKey(story.key))
      .slice(0, 60);
    for (const key of keys) story.written(story.put('p', 'V', { key, w: 3 }));
    const context = story.written(story.put('p', 'gone', { key: deleted, w: 3 }));
    const backup = world.takeBackup(A);
    story.written(story.remove('p', { key: deleted, context, w: 3 }));
    untilReaped(story);
    // Slow the scan down, as if there were a thousand times as many rows.
    vi.spyOn(SliceCost.prototype, 'nextRows').mockReturnValue(1);
    const held = () => keys.filter((key) => story.holds(A, key).length > 0).length;
    world.crash(A);
    world.crash(B);
    world.restore(A, backup);
    world.start(A);
    world.slow(A, 200);
    expect(world.until(() => world.isRunning(A) && held() < keys.length, 120_000)).toBeDefined();
    world.crash(C);
    world.run(15_000);
    const left = held();
    world.run(60_000);
    expect(left > 0).toBe(true);
    expect(held()).toEqual(left);
  });

  it('a restored disk that was replaced before it had dropped its old rows brings nothing back when it is reattached', () => {
    const story = new Story({ seed: 6, ...options });
    const { world } = story;
    const [A = ''] = story.preferences(deleted).owners;
    const context = story.written(story.put('p', 'gone', { key: deleted, w: 3 }));
    const backup = world.takeBackup(A);
    world.crash(A);
    world.restore(A, backup);
    world.start(A);
    const isHalfSorted = () => world.store(A).readMeta('sorted')?.[0] === 2;
    expect(world.until(isHalfSorted, 60_000)).toBeDefined();
    world.crash(A);
    const half = world.cloneDisk(A);
    world.wipe(A);
    world.start(A);
    world.run(30_000);
    untilActive(story);
    story.written(story.remove('p', { key: deleted, context, w: 3 }));
    untilReaped(story);
    world.crash(A);
    world.replaceDisk(A, half);
    world.start(A);
    world.run(120_000);
    expect(story.found(story.get('p', { r: 2, key: deleted })).values).toEqual([]);
  });

  it('with one replica, an old backup is accepted at once, although another member is down', () => {
    const story = new Story({ seed: 3, ...options, storage: 5, replicas: 1 });
    const { world, A } = story;
    story.written(story.put('p', 'V', { w: 1 }));
    const context = story.written(story.put('p', 'gone', { key: deleted, w: 1 }));
    const backup = world.takeBackup(A);
    story.written(story.remove('p', { key: deleted, context, w: 1 }));
    untilReaped(story);
    world.crash(
      must(
        world.storage.find((id) => id !== A),
        'another',
      ),
    );
    world.crash(A);
    world.restore(A, backup);
    world.start(A);
    world.run(120_000);
    expect(world.memberState(A)).toBe('active');
    expect(story.found(story.get('p', { r: 1 })).values).toEqual(['V']);
  });

  it("an old backup brings no reaped value back while the slot's previous owner in a move is intact", () => {
    const story = new Story({ seed: 2, ...options, replicas: 2 });
    const { world } = story;
    const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
    const contexts = keys.map((key) => story.written(story.put('p', 'gone', { key, w: 2 })));
    const backups = new Map(world.storage.map((id) => [id, world.takeBackup(id)]));
    for (const [i, key] of keys.entries())
      story.written(story.remove('p', { key, context: must(contexts[i], 'it was written'), w: 2 }));
    untilReaped(story);
    expect(world.operator.change('n2', { verb: 'weight', names: ['n1'], weight: 8 })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'switching', 120_000)).toBeDefined();
    const moved = world.tap({ kind: 'moved' }, 'drop');
    world.run(5_000);
    const { owners, members, move } = must(world.newest, 'a topology');
    // Returns the key's other owner, if n1 has just become an owner and the other owner's backup has the key.
    const otherOwnerOf = (key: FullKey) => {
      const vnode = vnodeOf(positionOf(key), owners.length);
      const names = (owners[vnode] ?? []).map((i) => members[i]?.name ?? '');
      const other = names.find((name) => name !== 'n1') ?? '';
      const isMoved = move?.transitionReplicas[vnode]?.some((i) => i < members.length) === true;
      return names.includes('n1') && isMoved && story.preferences(key).owners.includes(other)
        ? other
        : undefined;
    };
    const key = must(
      keys.find((each) => otherOwnerOf(each) !== undefined),
      'a key that moves',
    );
    const other = must(otherOwnerOf(key), 'its other owner');
    world.crash('n1');
    world.crash(other);
    world.wipe('n1');
    world.restore(other, must(backups.get(other), 'every node has a backup'));
    world.start('n1');
    world.start(other);
    world.run(60_000);
    moved.stop();
    untilActive(story);
    world.run(10_000);
    expect(story.found(story.get('p', { r: 2, key })).values).toEqual([]);
  });
});

it('a backup from after the last reap round brings back a write that only it has', () => {
  const story = new Story({ seed: 5, ...options, storage: 3 });
  const { world, A, B, C } = story;
  const context = story.written(story.put('p', 'gone', { w: 3 }));
  story.written(story.remove('p', { context, w: 3 }));
  untilReaped(story);
  world.partition(['p', A], [B, C]);
  story.written(story.put('p', 'V', { w: 1 }));
  const backup = world.takeBackup(A);
  world.crash(A);
  world.crash('p');
  world.run(1_000);
  world.restore(A, backup);
  world.heal();
  world.run(1_000);
  expect(story.holds(B)).toEqual([]);
  expect(story.holds(C)).toEqual([]);
  world.start(A);
  untilRefilling(story, A);
  untilActive(story);
  expect(story.found(story.get('q', { r: 3 })).values).toEqual(['V']);
});

it.each(['was rolled back', 'had its WAL truncated'])(
  'a backup taken during a reap round undoes no delete, although its disk %s after it reported to the round',
  (how) => {
    const disks = (id: string) => {
      const disk = new SqliteDisk(id);
      onTestFinished(() => disk.remove());
      return disk;
    };
    const story = new Story({ seed: 1, ...options, storage: 3, disks });
    const { world } = story;
    const other = story.written(story.put('p', 'other', { key: deleted, w: 3 }));
    story.written(story.remove('p', { key: deleted, context: other, w: 3 }));
    const context = story.written(story.put('p', 'gone', { w: 3 }));
    world.run(2_000);
    const older = how === 'was rolled back' ? world.cloneDisk('n2') : undefined;
    const requests = world.tap({ kind: 'reapRequest' }, 'watch');
    expect(world.until(() => requests.seen > 0, 400_000)).toBeDefined();
    world.run(100);
    story.written(story.remove('p', { context, w: 3 }));
    const reports = world.tap({ from: 'n2', kind: 'reapReport' }, 'watch');
    const slow = world.tap({ from: 'n3', kind: 'reapReport' }, 'drop');
    expect(world.until(() => reports.seen > 0, 10_000)).toBeDefined();
    world.run(1);
    world.crash('n2');
    // Flip a bit seven WAL frames from the end, which loses the delete and keeps the put.
    if (older === undefined) world.changeDisk('n2', (disk) => void disk.flipWalBit?.(() => 0.8));
    else world.replaceDisk('n2', older);
    world.start('n2');
    world.run(500);
    expect(story.holds('n2')).toEqual(['gone']);
    expect(world.newest?.reaped).toBeUndefined();
    const backup = world.takeBackup('n2');
    world.crash('n2');
    slow.stop();
    untilReaped(story);
    world.restore('n2', backup);
    world.start('n2');
    untilRefilling(story, 'n2');
    untilActive(story);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  },
);

it('a backup taken during a reap round, after its disk reported to the round, restores a write that only it has', () => {
  const story = new Story({ seed: 1, ...options, storage: 3 });
  const { world } = story;
  const context = story.written(story.put('p', 'gone', { w: 3 }));
  story.written(story.remove('p', { context, w: 3 }));
  const reports = world.tap({ from: 'n2', kind: 'reapReport' }, 'watch');
  const slow = world.tap({ from: 'n3', kind: 'reapReport' }, 'drop');
  expect(world.until(() => reports.seen > 0, 400_000)).toBeDefined();
  world.run(100);
  world.partition(['p', 'n2'], ['n1', 'n3']);
  // Wait until the coordinator stops choosing unreachable nodes as the lead.
  world.run(5_000);
  story.written(story.put('p', 'V', { w: 1 }));
  expect(world.newest?.reaping).toBeDefined();
  const backup = world.takeBackup('n2');
  world.crash('n2');
  world.crash('p');
  world.run(1_000);
  world.heal();
  slow.stop();
  untilReaped(story);
  expect(story.holds('n1')).toEqual([]);
  expect(story.holds('n3')).toEqual([]);
  world.restore('n2', backup);
  world.start('n2');
  untilRefilling(story, 'n2');
  untilActive(story);
  expect(story.found(story.get('q', { r: 3 })).values).toEqual(['V']);
});

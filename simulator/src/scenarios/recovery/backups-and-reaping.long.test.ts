import { must } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { ThrottledScan } from '@circlet/storage/core/refill/throttled-scan.ts';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { keyNamed, Story } from '../story.ts';

/**
 * Backups that are older than the last reap round: they have what was deleted and forgotten since, and may have what nobody else has
 * any more. Most of these were found by an adversary (2026-12-23).
 */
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

function untilWhole({ world }: Story): void {
  const isWhole = () => world.storage.every((id) => world.memberState(id) === 'active');
  expect(world.until(isWhole, 300_000)).toBeDefined();
}

function untilTakenBack({ world }: Story, id: string): void {
  expect(world.until(() => world.memberState(id) === 'refilling', 60_000)).toBeDefined();
}

/** `V` is there, and what was deleted since the backups has been reaped. */
function reaped(seed: number) {
  const story = new Story({ seed, ...options });
  const { world } = story;
  story.written(story.put('p', 'V', { w: 3 }));
  const context = story.written(story.put('p', 'gone', { key: deleted, w: 3 }));
  const backups = new Map(world.storage.map((id) => [id, world.takeBackup(id)]));
  story.written(story.remove('p', { key: deleted, context, w: 3 }));
  untilReaped(story);
  const restore = (id: string) => {
    world.restore(id, must(backups.get(id), 'all have one'));
    world.start(id);
  };
  return { story, restore };
}

afterEach(() => void vi.restoreAllMocks());

describe('backups from before a reap round', () => {
  it('are all that is left of a key whose owners all lost their disks, and bring it back', () => {
    const { story, restore } = reaped(5);
    for (const id of story.owners) story.world.crash(id);
    for (const id of story.owners) restore(id);
    untilWhole(story);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('do so also when the pods have come up on empty disks before, and were whole with nothing', () => {
    const { story, restore } = reaped(5);
    const { world, owners } = story;
    for (const id of owners) world.crash(id);
    for (const id of owners) world.wipe(id);
    for (const id of owners) world.start(id);
    untilTakenBack(story, must(owners.at(-1), 'an owner'));
    expect(world.logCount('all_copies_lost')).toBeGreaterThan(0);
    untilWhole(story);
    for (const id of owners) {
      world.crash(id);
      restore(id);
      untilTakenBack(story, id);
      untilWhole(story);
    }
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('and when the first that is restored did not have it yet', () => {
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
    untilTakenBack(story, A);
    untilWhole(story);
    world.crash(B);
    world.restore(B, late);
    world.start(B);
    untilTakenBack(story, B);
    untilWhole(story);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('wait for an owner that was away, and undo no delete that it knows to be forgotten', () => {
    const { story, restore } = reaped(6);
    const { world } = story;
    const [first = '', ...others] = story.preferences(deleted).owners;
    for (const id of [first, ...others]) world.crash(id);
    restore(first);
    untilTakenBack(story, first);
    world.run(30_000);
    expect(story.holds(first, deleted)).toEqual(['gone']);
    const asked = story.get('p', { ...strict, key: deleted, timeoutMs: 500 });
    expect(story.failed(asked)).toMatchObject({ got: 0 });
    for (const id of others) world.start(id);
    untilWhole(story);
    for (const id of [first, ...others]) expect(story.holds(id, deleted)).toEqual([]);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['V']);
  });

  it('are not dropped any further when the only owner dies that has what they have', () => {
    type Step = (this: ThrottledScan, ...of: Parameters<ThrottledScan['runSlice']>) => void;
    const { runSlice } = ThrottledScan.prototype as { readonly runSlice: Step };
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
    // As if there were a thousand times as many.
    vi.spyOn(ThrottledScan.prototype, 'runSlice').mockImplementation(function (this: ThrottledScan, take) {
      runSlice.call(this, take, 1 / 1_000);
    });
    const held = () => keys.filter((key) => story.holds(A, key).length > 0).length;
    world.crash(A);
    world.crash(B);
    world.restore(A, backup);
    world.start(A);
    expect(world.until(() => world.isRunning(A) && held() < keys.length, 120_000)).toBeDefined();
    world.crash(C);
    world.run(15_000);
    const left = held();
    world.run(60_000);
    expect([left > 0, held()]).toEqual([true, left]);
  });

  it('are sorted once: a disk that was replaced before that was done is wanted no more', () => {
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
    untilWhole(story);
    story.written(story.remove('p', { key: deleted, context, w: 3 }));
    untilReaped(story);
    world.crash(A);
    world.replaceDisk(A, half);
    world.start(A);
    world.run(120_000);
    expect(story.found(story.get('p', { r: 2, key: deleted })).values).toEqual([]);
  });

  it('of one copy of each key are taken at once, whoever else is down', () => {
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

  it('bring nothing back while the owner of a slot before its last move is there', () => {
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
    // n1 has come to own it, and the other owner has a backup of it.
    const of = (key: FullKey) => {
      const vnode = vnodeOf(positionOf(key), owners.length);
      const its = (owners[vnode] ?? []).map((i) => members[i]?.name ?? '');
      const other = its.find((name) => name !== 'n1') ?? '';
      const isMoved = move?.transitionReplicas[vnode]?.some((i) => i < members.length) === true;
      return its.includes('n1') && isMoved && story.preferences(key).owners.includes(other)
        ? other
        : undefined;
    };
    const key = must(
      keys.find((each) => of(each) !== undefined),
      'a key that moves',
    );
    const other = must(of(key), 'its other owner');
    world.crash('n1');
    world.crash(other);
    world.wipe('n1');
    world.restore(other, must(backups.get(other), 'all have one'));
    world.start('n1');
    world.start(other);
    world.run(60_000);
    moved.stop();
    untilWhole(story);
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
  expect([story.holds(B), story.holds(C)]).toEqual([[], []]);
  world.start(A);
  untilTakenBack(story, A);
  untilWhole(story);
  expect(story.found(story.get('q', { r: 3 })).values).toEqual(['V']);
});

it.each(['was put back', 'had its log cut'])(
  'a backup made during a round undoes no delete, though its disk %s since it told what it had',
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
    const older = how === 'was put back' ? world.cloneDisk('n2') : undefined;
    const called = world.tap({ kind: 'reapRequest' }, 'watch');
    expect(world.until(() => called.seen > 0, 400_000)).toBeDefined();
    world.run(100);
    story.written(story.remove('p', { context, w: 3 }));
    const told = world.tap({ from: 'n2', kind: 'reapReport' }, 'watch');
    const slow = world.tap({ from: 'n3', kind: 'reapReport' }, 'drop');
    expect(world.until(() => told.seen > 0, 10_000)).toBeDefined();
    world.run(1);
    world.crash('n2');
    // Five frames from the end: the delete goes, and the put stays.
    if (older === undefined) world.changeDisk('n2', (disk) => void disk.flipWalBit?.(() => 0.6));
    else world.replaceDisk('n2', older);
    world.start('n2');
    world.run(500);
    expect([story.holds('n2'), world.newest?.reaped]).toEqual([['gone'], undefined]);
    const backup = world.takeBackup('n2');
    world.crash('n2');
    slow.stop();
    untilReaped(story);
    world.restore('n2', backup);
    world.start('n2');
    untilTakenBack(story, 'n2');
    untilWhole(story);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  },
);

it('a backup made during a round by a disk that had its part in it brings back a write that only it has', () => {
  const story = new Story({ seed: 1, ...options, storage: 3 });
  const { world } = story;
  const context = story.written(story.put('p', 'gone', { w: 3 }));
  story.written(story.remove('p', { context, w: 3 }));
  const told = world.tap({ from: 'n2', kind: 'reapReport' }, 'watch');
  const slow = world.tap({ from: 'n3', kind: 'reapReport' }, 'drop');
  expect(world.until(() => told.seen > 0, 400_000)).toBeDefined();
  world.run(100);
  world.partition(['p', 'n2'], ['n1', 'n3']);
  // Until the coordinator leads nothing through those whom it cannot reach.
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
  expect([story.holds('n1'), story.holds('n3')]).toEqual([[], []]);
  world.restore('n2', backup);
  world.start('n2');
  untilTakenBack(story, 'n2');
  untilWhole(story);
  expect(story.found(story.get('q', { r: 3 })).values).toEqual(['V']);
});

// SQLite silently ends a WAL at its first bad checksum, so one flipped bit can undo commits that a node has
// acknowledged. These scenarios use real SQLite files. The node must detect the loss, keep its votes and
// topologies, and stay out of read quorums until it has recovered from all other owners.

import { WalWatermark } from '@circlet/storage/sqlite/integrity/wal-watermark.ts';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { must } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { IN_FLIGHT_MS_MAX } from '@circlet/storage/core/replica/replica.ts';
import { seeds } from '@circlet/shared/testing/cases.ts';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { keyNamed, Story } from '../story.ts';

/** The longest that an earlier write can be in flight, plus time for the recovery itself. */
const RECOVERY_MS = IN_FLIGHT_MS_MAX + 10_000;

let disks: SqliteDisk[] = [];
afterEach(() => {
  for (const disk of disks) disk.remove();
  disks = [];
});

function onDisks(seed: number, storage = 3): Story {
  return new Story({
    seed,
    storage,
    disks: (id) => {
      const disk = new SqliteDisk(id);
      disks.push(disk);
      return disk;
    },
  });
}

/** A and B acknowledge "new" while C is down. Then A crashes, and a bit flips near the end of its WAL. */
function withTruncatedWal(seed: number): Story {
  const story = onDisks(seed);
  const { world, A, C } = story;
  const context = story.written(story.put('p', 'old', { w: 3 }));
  story.settle();
  world.crash(C);
  world.run(3_000);
  story.written(story.put('p', 'new', { w: 2, sloppy: false, context }));
  world.crash(A);
  world.changeDisk(A, (disk) => expect(disk.flipWalBit?.(world.random.next)).toBe(true));
  return story;
}

describe('an owner whose WAL was truncated by a bit flip', () => {
  it.each(seeds(5))(
    'an owner detects a truncated WAL, and is not authoritative until it has recovered from all other owners (seed %i)',
    (seed) => {
      const story = withTruncatedWal(seed);
      const { world, A, B, C } = story;
      world.crash(B);
      world.start(A);
      world.start(C);
      world.run(5_000);
      expect(world.logCount('log_cut_short')).toBe(1);
      expect(story.failed(story.get('p', { r: 2, sloppy: false })).code).toBe('quorum_unavailable');
      world.start(B);
      expect(world.until(() => !world.store(A).mayHaveLostCommits, RECOVERY_MS)).toBeDefined();
      expect(story.holds(A)).toEqual(['new']);
      world.crash(B);
      world.run(3_000);
      expect(story.found(story.get('p', { r: 2, sloppy: false })).values).toEqual(['new']);
    },
  );

  // The mock acts like SQLITE_FULL during a checkpoint. Commits continue in the space that the WAL file
  // already has.
  it.each(seeds(5))(
    'an owner detects a truncated WAL even if its disk was too full for a checkpoint (seed %i)',
    (seed) => {
      const story = onDisks(seed);
      const { world, A, B, C } = story;
      const context = story.written(story.put('p', 'old', { w: 3 }));
      story.settle();
      const full = vi.spyOn(
        WalWatermark.prototype as unknown as { tryCheckpoint(): boolean },
        'tryCheckpoint',
      );
      full.mockReturnValue(false);
      world.restart(A);
      world.run(5_000);
      for (let i = 0; i < 10; i++) story.written(story.put('p', 'x', { w: 3, key: keyNamed(`other-${i}`) }));
      world.crash(C);
      world.run(3_000);
      story.written(story.put('p', 'new', { w: 2, sloppy: false, context }));
      world.crash(A);
      full.mockRestore();
      world.changeDisk(A, (disk) => expect(disk.flipWalBit?.(world.random.next)).toBe(true));
      world.crash(B);
      world.start(A);
      world.start(C);
      world.run(5_000);
      expect(story.failed(story.get('p', { r: 2, sloppy: false })).code).toBe('quorum_unavailable');
    },
  );

  it('an owner with a truncated WAL is not authoritative while a write that it acknowledged is still in flight', () => {
    const story = onDisks(9);
    const { world, A, B, C } = story;
    story.written(story.put('p', 'old', { w: 3 }));
    story.settle();
    world.tap({ from: 'p', to: C, kind: 'merge' }, 'drop');
    const toB = world.tap({ from: 'p', to: B, kind: 'merge' }, 'hold');
    const call = story.put('p', 'new', { w: 2, sloppy: false, timeoutMs: 60_000 });
    world.until(() => toB.seen > 0, 1_000);
    world.crash(A);
    world.changeDisk(A, (disk) => expect(disk.flipWalBit?.(world.random.next)).toBe(true));
    world.start(A);
    world.run(30_000);
    toB.release();
    const isWritten = story.response(call).kind === 'written';
    world.crash(B);
    world.run(3_000);
    const read = story.response(story.get('q', { r: 2, sloppy: false }));
    expect(isWritten).toBe(true);
    expect(read.kind).toBe('failed');
  });

  it('a node with a truncated WAL remembers its Paxos vote', () => {
    const story = onDisks(10);
    const { world, A } = story;
    const vote = () => world.store(A).readMeta('epoch_vote');
    expect(world.operator.change(A, { verb: 'weight', names: [A], weight: 3 })).toBeUndefined();
    const before = vote();
    expect(before).toBeDefined();
    world.crash(A);
    // The WAL holds little else, so a flip in its last frames removes the commit with the vote.
    world.changeDisk(A, (disk) => expect(disk.flipWalBit?.(() => 0.99)).toBe(true));
    expect(world.store(A).mayHaveLostCommits).toBe(true);
    expect(vote()).toEqual(before);
  });

  it('an owner with a truncated WAL is not authoritative through a hint that it still holds for the key', () => {
    const story = onDisks(1, 4);
    const { world, D } = story;
    const others = world.storage.filter((name) => name !== D);
    const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
    const hinted = keys.filter((key) => !story.ownersOf(key).includes(D));
    world.partition(['p', D], others);
    world.run(4_000);
    const contexts = hinted.map((key) => story.written(story.put('p', 'old', { key, w: 1 })));
    world.tap({ from: D, kind: 'hintPage' }, 'drop');
    world.heal();
    world.run(4_000);
    expect(world.operator.change(D, { verb: 'weight', names: [D], weight: 3 })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'switching', 60_000)).toBeDefined();
    world.run(5_000);
    const ring = must(world.coordinator('q').ring, 'q knows the cluster');
    const ownersOf = (key: Uint8Array) => ring.owners(vnodeOf(positionOf(key), ring.vnodes));
    const i = hinted.findIndex((key) => ownersOf(key).includes(D));
    const key = must(hinted[i], 'D has come to own one of them');
    const [P = '', Q = ''] = ownersOf(key).filter((name) => name !== D);
    world.tap({ to: Q, kind: ['merge', 'lead', 'hintPage', 'rowsResponse', 'refillResponse'] }, 'drop');
    const context = must(contexts[i], 'each was written');
    story.written(story.put('p', 'new', { key, w: 2, sloppy: false, context }));
    world.crash(D);
    world.changeDisk(D, (disk) => expect(disk.flipWalBit?.(() => 0)).toBe(true));
    world.crash(P);
    world.start(D);
    world.run(5_000);
    expect(story.failed(story.get('q', { key, r: 2, sloppy: false })).code).toBe('quorum_unavailable');
  });

  it('a node with a truncated WAL remembers the chosen topologies, and does not choose those epochs again', () => {
    const story = onDisks(11);
    const { world, A, B, C } = story;
    const weigh = (weight: number) => world.operator.change(A, { verb: 'weight', names: [A], weight });
    world.crash(C);
    expect(weigh(3)).toBeUndefined();
    expect(weigh(4)).toBeUndefined();
    const epoch = world.newest?.epoch;
    world.crash(A);
    // The whole WAL is lost.
    world.changeDisk(A, (disk) =>
      (disk as SqliteDisk).damage((file, bytes) => (file === 'log' ? Buffer.alloc(0) : bytes)),
    );
    expect(world.store(A).mayHaveLostCommits).toBe(true);
    for (const pod of [B, 'p', 'q']) world.crash(pod);
    for (const pod of [A, C, 'p', 'q']) world.start(pod);
    world.run(5_000);
    expect(world.node(C).topology?.epoch).toBe(epoch);
    world.start(B);
    world.run(10_000);
    expect(world.logCount('topology_conflict')).toBe(0);
  });

  it('a node remembers across another restart that its WAL was truncated', () => {
    const story = withTruncatedWal(6);
    const { world, A, B } = story;
    world.crash(B);
    world.start(A);
    world.run(3_000);
    story.written(story.put('p', 'beside', { w: 1 }));
    world.restart(A);
    world.run(3_000);
    expect(world.store(A).mayHaveLostCommits).toBe(true);
  });

  it('owners that all have truncated WALs do not wait for each other', () => {
    const story = onDisks(7);
    const { world, owners } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    for (const owner of owners) world.crash(owner);
    for (const owner of owners)
      world.changeDisk(owner, (disk) => expect(disk.flipWalBit?.(world.random.next)).toBe(true));
    for (const owner of owners) world.start(owner);
    expect(
      world.until(() => owners.every((owner) => !world.store(owner).mayHaveLostCommits), RECOVERY_MS),
    ).toBeDefined();
    expect(world.logCount('log_cut_short')).toBe(3);
  });

  it('a crash or power failure is not mistaken for a truncated WAL', () => {
    const story = onDisks(8);
    const { world, A } = story;
    for (let i = 0; i < 20; i++) {
      story.put('p', `v${i}`);
      world.crashOn(A, { kind: ['lead', 'merge'] }, i % 2 === 0 ? 'inCommit' : 'afterCommit');
      world.run(200);
      if (!world.isRunning(A)) world.start(A);
      world.run(3_000);
    }
    expect(world.deathsOf(A)).toBeGreaterThan(10);
    expect(world.logCount('log_cut_short')).toBe(0);
  });
});

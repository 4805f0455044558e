import { WalWatermark } from '@circlet/storage/sqlite/integrity/wal-watermark.ts';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { must } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { IN_FLIGHT_MS_MAX } from '@circlet/storage/core/replica/replica.ts';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { keyNamed, Story } from '../story.ts';

/** Until nothing from before can be under way, and a little for asking. */
const RECALLED_MS = IN_FLIGHT_MS_MAX + 10_000;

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

/** C is away when A and B acknowledge "new"; then A is killed, and a bit near the end of its log flips. */
function flipped(seed: number): Story {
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

// To SQLite a log ends where its first wrong checksum is, and it says nothing (invariants.md, section 4).
describe('an owner whose log a flipped bit has cut short', () => {
  it.each([1, 2, 3, 4, 5])(
    'knows it, and vouches for nothing before it has asked all others (%i)',
    (seed) => {
      const story = flipped(seed);
      const { world, A, B, C } = story;
      world.crash(B);
      world.start(A);
      world.start(C);
      world.run(5_000);
      expect(world.logCount('log_cut_short')).toBe(1);
      expect(story.failed(story.get('p', { r: 2, sloppy: false })).code).toBe('quorum_unavailable');
      world.start(B);
      expect(world.until(() => !world.store(A).mayHaveLostCommits, RECALLED_MS)).toBeDefined();
      expect(story.holds(A)).toEqual(['new']);
      world.crash(B);
      world.run(3_000);
      expect(story.found(story.get('p', { r: 2, sloppy: false })).values).toEqual(['new']);
    },
  );

  // SQLITE_FULL in a checkpoint comes to this; commits go on in the space that the log's file has already.
  it.each([1, 2, 3, 4, 5])('knows it too when its disk was too full to bring the log in (%i)', (seed) => {
    const story = onDisks(seed);
    const { world, A, B, C } = story;
    const context = story.written(story.put('p', 'old', { w: 3 }));
    story.settle();
    const full = vi.spyOn(WalWatermark.prototype as unknown as { isBroughtIn(): boolean }, 'isBroughtIn');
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
  });

  it('does not count again while a write that it had acknowledged is on its way to the others', () => {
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
    expect([isWritten, read.kind]).toEqual([true, 'failed']);
  });

  it('remembers what it has voted for', () => {
    const story = onDisks(10);
    const { world, A } = story;
    const vote = () => world.store(A).readMeta('epoch_vote');
    expect(world.operator.change(A, { verb: 'weight', names: [A], weight: 3 })).toBeUndefined();
    const before = vote();
    expect(before).toBeDefined();
    world.crash(A);
    // The log has little else yet, and a flip anywhere in its last frames takes the vote along.
    world.changeDisk(A, (disk) => expect(disk.flipWalBit?.(() => 0.99)).toBe(true));
    expect([world.store(A).mayHaveLostCommits, vote()]).toEqual([true, before]);
  });

  it('does not vouch either with a hint that it still holds of the key', () => {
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

  it('knows which topologies there were, and does not choose them anew', () => {
    const story = onDisks(11);
    const { world, A, B, C } = story;
    const weigh = (weight: number) => world.operator.change(A, { verb: 'weight', names: [A], weight });
    world.crash(C);
    expect([weigh(3), weigh(4)]).toEqual([undefined, undefined]);
    const epoch = world.newest?.epoch;
    world.crash(A);
    // All that its log had is gone.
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

  it('still knows it after another restart', () => {
    const story = flipped(6);
    const { world, A, B } = story;
    world.crash(B);
    world.start(A);
    world.run(3_000);
    story.written(story.put('p', 'beside', { w: 1 }));
    world.restart(A);
    world.run(3_000);
    expect(world.store(A).mayHaveLostCommits).toBe(true);
  });

  it('does not wait for others of whom that is true too', () => {
    const story = onDisks(7);
    const { world, owners } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    for (const owner of owners) world.crash(owner);
    for (const owner of owners)
      world.changeDisk(owner, (disk) => expect(disk.flipWalBit?.(world.random.next)).toBe(true));
    for (const owner of owners) world.start(owner);
    expect(
      world.until(() => owners.every((owner) => !world.store(owner).mayHaveLostCommits), RECALLED_MS),
    ).toBeDefined();
    expect(world.logCount('log_cut_short')).toBe(3);
  });

  it('is none that was killed, or whose power failed', () => {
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

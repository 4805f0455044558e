// A node that comes back on an older copy of its disk, such as a volume snapshot, learns that from its peers, and
// stays out of read quorums and votes until it has recovered from all other owners.
// @rule 39

import { IN_FLIGHT_MS_MAX } from '@circlet/storage/core/replica/replica.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { DiskMarks } from '@circlet/storage/core/cluster/disk-marks.ts';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import type { World } from '../../world/world.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { AtomicStory, increment, nameOf, put } from '../atomic/atomic-story.ts';
import { keyNamed } from '../story.ts';
import { WatchStory } from '../watch/watch-story.ts';

const RECOVERY_MS = IN_FLIGHT_MS_MAX + 15_000;
/** One tick for a node to write its mark, and one for its peers to save it. */
const MARKED_MS = 2_100;
const lock = (owner: string) => put(owner, { condition: 'absent' });

function cluster(options: Partial<WorldOptions> = {}): AtomicStory {
  const atomic = new AtomicStory({ disks: newDisk, ...options });
  atomic.world.run(MARKED_MS);
  return atomic;
}

function newDisk(id: string): SqliteDisk {
  const disk = new SqliteDisk(id);
  onTestFinished(() => disk.remove());
  return disk;
}

/** A and B grant a lock while C is down. A is left stopped, on a snapshot from earlier in the same boot. */
function rolledBack(atomic = cluster()): AtomicStory {
  const { world, A, C } = atomic;
  const snapshot = world.cloneDisk(A);
  world.crash(C);
  atomic.written('p', lock('ada'));
  world.run(MARKED_MS);
  world.crash(A);
  world.replaceDisk(A, snapshot);
  world.start(C);
  return atomic;
}

function alarmed({ alarms }: World): readonly string[] {
  return alarms.filter(({ notice }) => notice.event === 'disk_rolled_back').map(({ pod }) => pod);
}

function msUntilReady(world: World, node: string): number | undefined {
  return world.until(() => world.node(node).readiness.ready, 10_000);
}

function keepWriting({ story, world }: AtomicStory, seconds: number): void {
  for (let i = 0; i < seconds; i++) {
    story.put('p', 'value', { key: keyNamed(`other ${i}`) });
    world.run(1_000);
  }
}

describe('a node on an older copy of its disk', () => {
  it('a rolled-back node tells coordinators and peers that it lacks data until it has recovered', () => {
    const { world, A, B } = rolledBack();
    const signs = () => [world.node(A).report.filling.left > 0, world.node(B).isRecovering(A)];
    world.start(A);
    world.run(MARKED_MS);
    expect(signs()).toEqual([true, true]);
    const endMs = world.nowMs + RECOVERY_MS + 5_000;
    world.until(() => world.node(A).report.filling.left === 0, RECOVERY_MS);
    expect(world.logCount('recalled')).toBe(1);
    world.run(endMs - world.nowMs);
    expect(signs()).toEqual([false, false]);
  });

  it('a rolled-back node grants no held lock again, and recovers it', () => {
    const atomic = rolledBack();
    const { world, A, B } = atomic;
    world.start(A);
    atomic.cutOff({ q: [B] });
    expect(world.alarms.map(({ pod, notice }) => [pod, notice.event, notice.fields])).toEqual([
      [A, 'disk_rolled_back', { peer: B }],
    ]);
    expect(nameOf(atomic.run('q', lock('bob')))).toBe('quorum_unavailable');

    world.run(RECOVERY_MS);
    expect(nameOf(atomic.run('q', lock('bob')))).toBe('precondition_failed');
    world.restart(A);
    world.run(MARKED_MS);
    expect(alarmed(world)).toEqual([A]);
    expect(world.node(A).isRefilling).toBe(false);
  });

  it('a rolled-back node waits for the only peer that knows, which stalls for four seconds', () => {
    const atomic = rolledBack();
    const { world, A, B } = atomic;
    world.run(MARKED_MS);
    world.freeze(B);
    world.start(A);
    world.time.after(4_000, () => world.thaw(B));
    world.run(2_500);
    expect(nameOf(atomic.run('q', lock('bob')))).not.toBe('written');
    world.run(MARKED_MS);
    expect(alarmed(world)).toEqual([A]);
  });

  it('a rollback is noticed late, although the node has written and restarted while the peer that knows was down', () => {
    const atomic = rolledBack();
    const { world, A, B } = atomic;
    world.crash(B);
    world.start(A);
    keepWriting(atomic, 10);
    world.restart(A);
    keepWriting(atomic, 10);
    expect(alarmed(world)).toEqual([]);
    world.start(B);
    world.run(MARKED_MS);
    expect(alarmed(world)).toEqual([A]);
  });

  it('a rollback to an earlier boot is noticed, although the copy has since written more marks than were lost', () => {
    const atomic = cluster();
    const { world, A, B, C } = atomic;
    const snapshot = world.cloneDisk(A);
    world.crash(C);
    world.restart(A);
    keepWriting(atomic, 3);
    world.crash(A);
    world.crash(B);
    world.replaceDisk(A, snapshot);
    world.start(A);
    world.start(C);
    keepWriting(atomic, 15);
    world.start(B);
    world.run(MARKED_MS);
    expect(alarmed(world)).toEqual([A]);
  });

  it('a restart does not end the recovery from a rollback', () => {
    const { world, A } = rolledBack();
    world.start(A);
    world.run(2 * MARKED_MS);
    world.restart(A);
    world.run(MARKED_MS);
    expect(world.node(A).isRefilling).toBe(true);
    expect(world.logCount('log_cut_short')).toBe(0);
  });

  it('a rollback that a full disk cannot record is noticed again after a restart', () => {
    const { world, A } = rolledBack();
    world.start(A);
    world.fill(A, true);
    world.run(2 * MARKED_MS);
    expect(world.node(A).isRefilling).toBe(true);
    world.fill(A, false);
    world.restart(A);
    world.run(MARKED_MS);
    expect(world.node(A).isRefilling).toBe(true);
  });

  it('a peer that crashed before it saved a mark is sent the mark again', () => {
    const atomic = cluster();
    const { world, A, B, C } = atomic;
    const snapshot = world.cloneDisk(A);
    world.crash(C);
    atomic.written('p', lock('ada'));
    const acks = world.tap({ from: B, to: A, kind: 'diskMarkAck' }, 'watch');
    world.until(() => acks.seen > 0, MARKED_MS);
    world.crash(B);
    world.start(B);
    world.run(MARKED_MS);
    world.crash(A);
    world.replaceDisk(A, snapshot);
    world.start(A);
    world.run(MARKED_MS);
    expect(alarmed(world)).toEqual([A]);
  });

  it('a peer that reports a rollback after the recovery starts no second one', () => {
    const atomic = cluster({ storage: 4 });
    const { world, A, B, C } = rolledBack(atomic);
    const late = world.tap(
      { from: world.storage.filter((node) => ![B, C].includes(node)), to: A, kind: 'diskMarkAck' },
      'hold',
    );
    world.start(A);
    world.run(RECOVERY_MS);
    late.release();
    world.run(MARKED_MS);
    expect(alarmed(world)).toEqual([A]);
    expect(world.node(A).isRefilling).toBe(false);
  });

  it('a watcher drops a write that only the rolled-back disk had', () => {
    const story = new WatchStory({ disks: newDisk });
    const { world, A, B, C } = story;
    const watcher = story.watch('p');
    const snapshot = world.cloneDisk(A);
    world.tap({ to: [B, C], kind: 'merge' }, 'drop');
    world.partition('q', [B, C]);
    world.run(4_000);
    story.written(story.put('q', 'lost', { w: 1 }));
    world.run(MARKED_MS);
    expect(story.copyOf(watcher)).toEqual({ key: 'lost' });
    world.crash(A);
    world.replaceDisk(A, snapshot);
    world.start(A);
    world.run(RECOVERY_MS);
    expect(story.copyOf(watcher)).toEqual({});
  });

  it('when all nodes go back to snapshots of different times, the earlier ones catch up with the last', () => {
    const atomic = cluster();
    const { world, A, B, C } = atomic;
    const snapshots = [A, B, C].map((node) => {
      atomic.written('p', increment());
      world.run(MARKED_MS);
      return { node, disk: world.cloneDisk(node) };
    });
    atomic.written('p', increment());
    for (const { node } of snapshots) world.crash(node);
    for (const { node, disk } of snapshots) world.replaceDisk(node, disk);
    for (const { node } of snapshots) world.start(node);
    world.run(RECOVERY_MS);
    expect(alarmed(world).toSorted()).toEqual([A, B].toSorted());
    expect(world.logCount('majority_lost')).toBeGreaterThan(0);
    atomic.cutOff({ q: [C] });
    expect(atomic.read('q')).toBe(3);
  });
});

describe('a node on its current disk', () => {
  const faults: Record<string, (world: World, node: string) => void> = {
    crashes: (world, node) => world.crash(node),
    'clean stops': (world, node) => world.stop(node),
    'power cuts': (world, node) => world.cutPower(node),
    'failed commits': (world, node) => void world.failCommit(node, 'lost'),
    'full disks': (world, node) => world.fill(node, true),
  };

  it.each(Object.entries(faults))('%s are not taken for a rollback', (_, inject) => {
    const atomic = cluster({ syncMs: 5 });
    const { world, story, A } = atomic;
    keepWriting(atomic, 2);
    for (let i = 0; i < 4; i++) {
      story.put('p', 'value');
      expect(world.until(() => world.isSyncing(A), 1_000)).toBeDefined();
      inject(world, A);
      keepWriting(atomic, 2);
      world.fill(A, false);
      if (!world.isRunning(A)) world.start(A);
      keepWriting(atomic, 12);
    }
    expect(alarmed(world)).toEqual([]);
  });

  it('a node that restarts on a full disk serves reads, although it cannot write a mark', () => {
    const { world, story, A } = cluster();
    story.written(story.put('p', 'value', { w: 3 }));
    world.restart(A);
    world.fill(A, true);
    world.run(2 * MARKED_MS);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['value']);
  });

  it('a mark that a full disk has not stored is sent to no peer', () => {
    const { world, A, B } = cluster();
    world.restart(A);
    world.fill(A, true);
    world.run(2 * MARKED_MS);
    const marks = world.tap({ from: A, kind: 'diskMark' }, 'watch');
    world.restart(B);
    world.run(MARKED_MS);
    const sent = marks.frames.flatMap(({ messages }) => messages.filter((each) => each.kind === 'diskMark'));
    expect(new Set(sent.map(({ mark }) => mark))).toEqual(new Set([undefined]));
  });

  it('idle nodes neither write nor send marks', () => {
    const atomic = cluster();
    const { world } = atomic;
    atomic.written('p', lock('ada'));
    world.run(MARKED_MS);
    const writes = world.storage.map((node) => vi.spyOn(world.store(node), 'writeMeta'));
    const marks = world.tap({ kind: 'diskMark' }, 'watch');
    world.run(30_000);
    expect(marks.seen).toBe(0);
    expect(writes.flatMap(({ mock }) => mock.calls)).toEqual([]);
  });

  it.each([
    { peer: 'has just crashed', fault: 'crash', agoMs: 0, withinMs: 500 },
    { peer: 'has long been silent', fault: 'freeze', agoMs: 20_000, withinMs: 500 },
    { peer: 'has just fallen silent', fault: 'freeze', agoMs: 0, withinMs: 5_300 },
  ] as const)('a node is ready within $withinMs ms if a peer $peer', ({ fault, agoMs, withinMs }) => {
    const { world, A, C } = cluster();
    world[fault](C);
    world.run(agoMs);
    world.restart(A);
    expect(msUntilReady(world, A)).toBeLessThan(withinMs);
  });

  it('a starting node does not wait for peers of a release that skips marks', () => {
    const { world, A } = cluster();
    const skipping = vi.spyOn(DiskMarks.prototype, 'onMark').mockReturnValue();
    onTestFinished(() => skipping.mockRestore());
    world.restart(A);
    expect(msUntilReady(world, A)).toBeLessThan(500);
  });
});

// A cluster that is founded again under the same name has a different topology for the same epoch. Within one
// generation that would be a split brain, which stops the nodes (rule 11). These scenarios show that
// leftovers of the earlier generation stop nothing, and what becomes of its contexts.

import { MERGE_FOREIGN } from '@circlet/storage/core/backup/restored-store.ts';
import { describe, expect, it } from 'vitest';
import { memoryDisk, restoredId, restoreOnto } from '../../world/disk.ts';
import { Story } from '../story.ts';

/**
 * Wipes all disks and founds a new cluster of the same name, at epoch 1 again. The coordinators in `stays`
 * keep running.
 */
function foundAgain(story: Story, stays: readonly string[]): void {
  const { world } = story;
  for (const id of world.storage) world.crash(id);
  for (const id of world.storage) world.wipe(id);
  const others = world.coordinators.filter((id) => !stays.includes(id));
  for (const id of others) world.crash(id);
  for (const id of [...world.storage, ...others]) world.start(id);
  world.run(10_000);
}

// @rule 11
describe('a cluster that is founded again (rule 11)', () => {
  it('a coordinator with the old topology does not stop the new cluster, and adopts its topology', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    // Otherwise p would learn the new topology through heartbeats before it sends a request.
    const responses = world.tap({ to: 'p', kind: 'topologyResponse' }, 'drop');
    foundAgain(story, ['p']);
    expect(world.usable('q')).toHaveLength(3);
    story.written(story.put('q', 'X'));
    story.response(story.get('p', { timeoutMs: 500 }));
    expect(responses.seen).toBeGreaterThan(0);
    responses.stop();
    world.run(5_000);
    expect(world.usable('q')).toHaveLength(3);
    story.written(story.put('q', 'Y'));
    expect(world.coordinator('p').ring?.digest).toBe(world.coordinator('q').ring?.digest);
    expect(story.found(story.get('p')).values).toEqual(['X', 'Y']);
    expect(world.logCount('topology_conflict')).toBe(0);
  });

  it('an idle coordinator with the old topology finds the new cluster', () => {
    const story = new Story({ seed: 2, storage: 3 });
    foundAgain(story, ['p', 'q']);
    story.world.run(5_000);
    story.written(story.put('p', 'X'));
    expect(story.found(story.get('q')).values).toEqual(['X']);
  });

  it('frames replayed from the old cluster do not stop the new one', () => {
    const story = new Story({ seed: 3, storage: 3 });
    const { world } = story;
    const old = (['swim', 'merge'] as const).map((kind) => world.tap({ kind }, 'watch'));
    story.written(story.put('p', 'old'));
    world.run(3_000);
    for (const tap of old) expect(tap.seen).toBeGreaterThan(0);
    foundAgain(story, []);
    for (let i = 0; i < 20; i++) {
      for (const tap of old) tap.replay();
      world.run(500);
    }
    expect(world.usable('p')).toHaveLength(3);
    expect(world.logCount('topology_conflict')).toBe(0);
    story.written(story.put('p', 'new'));
    expect(story.found(story.get('q')).values).toEqual(['new']);
  });
});

// @rule 11
describe('contexts from before a cluster was founded again from backups', () => {
  const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });
  const becomeActive = ({ world }: Story) =>
    world.until(() => world.storage.every((id) => world.memberState(id) === 'active'), 60_000) !== undefined;

  /**
   * Writes "three" after the backups, restores the cluster from them, and waits for a reap round. `later` is
   * a backup that has "three".
   */
  function restoredAndReaped() {
    const story = new Story({ seed: 15, storage: 3, repair, skew });
    const { world, A, B } = story;
    const one = story.written(story.put('p', 'one', { w: 3 }));
    world.restart(A);
    world.run(3_000);
    const two = story.written(story.put('q', 'two', { context: one, w: 3 }));
    const backups = world.storage.map((id) => [id, world.takeBackup(id)] as const);
    const context = story.written(story.put('q', 'three', { context: two, w: 3 }));
    const later = world.takeBackup(B);
    for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
    for (const [id, backup] of backups) world.restore(id, backup);
    for (const id of [...world.storage, ...world.coordinators]) world.start(id);
    expect(becomeActive(story)).toBe(true);
    expect(world.until(() => world.newest?.reaped !== undefined, 400_000)).toBeDefined();
    world.run(20_000);
    return { story, context, later };
  }

  it('a session read fails for a write that no backup had, instead of taking it for reaped', () => {
    const { story, context } = restoredAndReaped();
    expect(story.failed(story.get('p', { context })).code).toBe('stale_replicas');
  });

  it('a delete with a context from the old cluster still applies when a later backup restores the value', () => {
    const { story, context, later } = restoredAndReaped();
    const { world, B } = story;
    const rounds = world.newest?.reaped?.atMs;
    story.written(story.remove('p', { context, w: 3 }));
    world.crash(B);
    const disk = restoreOnto(memoryDisk(restoredId('b'.repeat(32))), later, world.clusterKey);
    const store = disk.open();
    store.begin();
    store.writeMeta(MERGE_FOREIGN, Uint8Array.of(1));
    store.commit();
    world.replaceDisk(B, disk);
    world.start(B);
    world.run(5_000);
    expect(becomeActive(story)).toBe(true);
    world.run(10_000);
    expect(world.newest?.reaped?.atMs).toEqual(rounds);
    expect(world.logCount('foreign_rows_dropped')).toBe(0);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });
});

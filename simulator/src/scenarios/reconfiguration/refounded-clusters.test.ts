import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/** All disks are wiped and a cluster of the same name is founded on them, at epoch 1 again; `stays` keeps running. */
function foundedAnew(story: Story, stays: readonly string[]): void {
  const { world } = story;
  for (const id of world.storage) world.crash(id);
  for (const id of world.storage) world.wipe(id);
  const others = world.coordinators.filter((id) => !stays.includes(id));
  for (const id of others) world.crash(id);
  for (const id of [...world.storage, ...others]) world.start(id);
  world.run(10_000);
}

// @rule 11
describe('a cluster that is founded anew (rule 11)', () => {
  it('is not stopped by a coordinator that knows the old one, which learns the new one', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    // It would learn the new one from echoes, before it is asked anything.
    const told = world.tap({ to: 'p', kind: 'topologyResponse' }, 'drop');
    foundedAnew(story, ['p']);
    expect(world.usable('q')).toHaveLength(3);
    story.written(story.put('q', 'X'));
    story.response(story.get('p', { timeoutMs: 500 }));
    expect(told.seen).toBeGreaterThan(0);
    told.stop();
    world.run(5_000);
    expect(world.usable('q')).toHaveLength(3);
    story.written(story.put('q', 'Y'));
    expect(world.coordinator('p').ring?.digest).toBe(world.coordinator('q').ring?.digest);
    expect(story.found(story.get('p')).values).toEqual(['X', 'Y']);
    expect(world.logCount('topology_conflict')).toBe(0);
  });

  it('is found by a coordinator that knows the old one, though nobody asks it for anything', () => {
    const story = new Story({ seed: 2, storage: 3 });
    foundedAnew(story, ['p', 'q']);
    story.world.run(5_000);
    story.written(story.put('p', 'X'));
    expect(story.found(story.get('q')).values).toEqual(['X']);
  });

  it('is not stopped by frames that its pods sent in the old one', () => {
    const story = new Story({ seed: 3, storage: 3 });
    const { world } = story;
    const old = (['swim', 'merge'] as const).map((kind) => world.tap({ kind }, 'watch'));
    story.written(story.put('p', 'old'));
    world.run(3_000);
    for (const tap of old) expect(tap.seen).toBeGreaterThan(0);
    foundedAnew(story, []);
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
describe('what clients were told before a cluster was founded anew on backups', () => {
  const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });
  const areWhole = ({ world }: Story) =>
    world.until(() => world.storage.every((id) => world.memberState(id) === 'active'), 60_000) !== undefined;

  /** "three" was written when the backups had been made, and the new cluster has reaped since. */
  function reaped() {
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
    expect(areWhole(story)).toBe(true);
    expect(world.until(() => world.newest?.reaped !== undefined, 400_000)).toBeDefined();
    world.run(20_000);
    return { story, context, later };
  }

  it('is missed when it was in no backup: the new cluster has forgotten nothing of it', () => {
    const { story, context } = reaped();
    expect(story.failed(story.get('p', { context })).code).toBe('stale_replicas');
  });

  it('and was deleted since, stays deleted when a later backup brings it', () => {
    const { story, context, later } = reaped();
    const { world, B } = story;
    const rounds = world.newest?.reaped?.atMs;
    story.written(story.remove('p', { context, w: 3 }));
    world.crash(B);
    world.restore(B, later);
    world.start(B);
    world.run(5_000);
    expect(areWhole(story)).toBe(true);
    world.run(10_000);
    expect(world.newest?.reaped?.atMs).toBe(rounds);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });
});

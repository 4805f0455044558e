// Expiry hides a value at the coordinator and changes nothing on the replicas (rule 21). If replicas dropped
// expired values by their own clocks, the fastest clock would delete them for all. Reap rounds reclaim the
// space later.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/** The duration of one reap round, including its waits. */
const ROUND_MS = 200_000;

/** Returns a cluster with frequent anti-entropy and a reap round every few minutes. */
function expiring(seed: number): Story {
  const repair = { everyMs: 1_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });
  return new Story({ seed, storage: 4, repair, skew });
}

const rows = ({ world }: Story) => world.storage.map((node) => world.store(node).count('rows'));

// @rule 21
describe('a value with a TTL (rule 21)', () => {
  it('a value reads as deleted once it expires, without any write or repair on the replicas', () => {
    const story = expiring(1);
    const { world, owners } = story;
    story.written(story.put('p', 'X', { w: 3, ttlSeconds: 30 }));
    world.run(20_000);
    const digests = () => owners.map((node) => story.row(node)?.digest);
    const before = digests();
    const repairs = world.tap({ kind: ['treeNodes', 'treeRows', 'rowsResponse', 'merge'] }, 'watch');
    world.run(9_000);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['X']);
    world.run(1_000);
    expect(story.found(story.get('p', { r: 3 }))).toMatchObject({ values: [], tombstones: 1 });
    expect(story.found(story.get('q', { r: 3 }))).toMatchObject({ values: [], tombstones: 1 });
    world.run(10_000);
    expect(digests()).toEqual(before);
    expect(repairs.seen).toBe(0);
  });

  it('an expired value is removed by two reap rounds, and an old disk does not bring it back', () => {
    const story = expiring(2);
    const { world, A } = story;
    story.written(story.put('p', 'X', { w: 3, ttlSeconds: 30 }));
    const old = world.cloneDisk(A);
    world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
    world.crash(A);
    world.replaceDisk(A, old);
    world.start(A);
    world.run(3_000);
    // A has exited on finding that its disk predates the rounds. Start it again.
    world.start(A);
    world.run(60_000);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  it('a put with If-Match fails once the value has expired', () => {
    const story = expiring(3);
    const condition = { kind: 'matches', etags: ['*'] } as const;
    const context = story.written(story.put('p', 'X', { w: 3, ttlSeconds: 30 }));
    story.world.run(30_000);
    expect(story.failed(story.put('p', 'Y', { context, condition })).code).toBe('precondition_failed');
  });

  it('a sibling without a TTL outlives a sibling that expires and is reaped', () => {
    const story = expiring(4);
    story.written(story.put('p', 'brief', { w: 3, ttlSeconds: 30 }));
    story.written(story.put('q', 'lasting', { w: 3 }));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['brief', 'lasting']);
    story.world.run(2 * ROUND_MS);
    expect(story.found(story.get('p', { r: 3 }))).toMatchObject({ values: ['lasting'], tombstones: 0 });
    expect(story.ownersAgree()).toBe(true);
  });

  it('an expired write is remembered for a full reap interval, even beside a tombstone that a round has already seen', () => {
    const story = expiring(21);
    const { world, A } = story;
    const context = story.written(story.put('p', 'old', { w: 3 }));
    story.written(story.remove('p', { w: 3, context }));
    const isPruned = () => story.stateAt(A)?.pruned !== undefined;
    expect(world.until(isPruned, 2 * ROUND_MS)).toBeDefined();
    world.run(50_000);
    story.written(story.put('p', 'brief', { w: 3, ttlSeconds: 5, idempotencyKey: 'once' }));
    // Rounds are 100 s apart.
    expect(world.until(() => story.row(A) === undefined, 2 * ROUND_MS)).toBeGreaterThan(100_000);
  });

  it('a retry does not bring back an expired value', () => {
    const story = expiring(5);
    const { world } = story;
    const options = { w: 3, ttlSeconds: 30, idempotencyKey: 'once' };
    story.written(story.put('p', 'X', options));
    world.run(60_000);
    story.written(story.put('q', 'X', options));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });

  // The retry reads first and replicates what it read. It must send the expired value as stored, not as a
  // tombstone.
  it('the retry of a conditional write leaves an expired sibling unchanged on the replicas', () => {
    const story = expiring(7);
    const { owners } = story;
    story.written(story.put('p', 'brief', { w: 3, ttlSeconds: 5 }));
    const any = { kind: 'matches', etags: ['*'] } as const;
    const { context } = story.found(story.get('p'));
    story.written(story.put('q', 'beside', { w: 3 }));
    const options = { w: 3, idempotencyKey: 'once', condition: any, context };
    story.written(story.put('p', 'next', options));
    story.written(story.put('q', 'last', { w: 3, ttlSeconds: 5 }));
    story.world.run(10_000);
    const digests = () => owners.map((node) => story.row(node)?.digest);
    const before = digests();
    story.written(story.put('p', 'next', options));
    story.world.run(2_000);
    expect(digests()).toEqual(before);
  });

  // The fallback's hint has expired, but the unreachable owners hold a newer value.
  it('an expired value on a fallback is not enough for "not found"', () => {
    const story = expiring(6);
    const { world, A, owners } = story;
    world.freeze(A);
    const context = story.written(story.put('p', 'X', { ttlSeconds: 5 }));
    world.run(100);
    world.tap({ to: A, kind: 'hintOffer' }, 'drop');
    world.thaw(A);
    world.until(() => world.usable('p').includes(A), 2_000);
    story.written(story.put('p', 'Y', { context, w: 3, sloppy: false }));
    world.run(10_000);
    for (const owner of owners) world.isolate(owner);
    world.run(3_000);
    expect(story.failed(story.get('p')).code).toBe('quorum_unavailable');
  });
});

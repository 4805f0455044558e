import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/** One round, with all that it waits for. */
const ROUND_MS = 200_000;

/** Owners compare themselves all the time, and forget what is dead every few minutes. */
function expiring(seed: number): Story {
  const repair = { everyMs: 1_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });
  return new Story({ seed, storage: 4, repair, skew });
}

const rows = ({ world }: Story) => world.storage.map((node) => world.store(node).count('rows'));

// @rule 21
describe('a value with a TTL (rule 21)', () => {
  it('is there until it expires, and then for nobody; no replica is written, or has anything to tell', () => {
    const story = expiring(1);
    const { world, owners } = story;
    story.written(story.put('p', 'X', { w: 3, ttlSeconds: 30 }));
    world.run(20_000);
    const digests = () => owners.map((node) => story.row(node)?.digest);
    const before = digests();
    const talk = world.tap({ kind: ['treeNodes', 'treeRows', 'rowsResponse', 'merge'] }, 'watch');
    world.run(9_000);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['X']);
    world.run(1_000);
    expect(story.found(story.get('p', { r: 3 }))).toMatchObject({ values: [], tombstones: 1 });
    expect(story.found(story.get('q', { r: 3 }))).toMatchObject({ values: [], tombstones: 1 });
    world.run(10_000);
    expect(digests()).toEqual(before);
    expect(talk.seen).toBe(0);
  });

  it('takes no space two reap rounds later, and does not come back', () => {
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
    // It has found out that its disk is from before the rounds.
    world.start(A);
    world.run(60_000);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  it('is replaced by a put that wants nothing there, once it has expired', () => {
    const story = expiring(3);
    const condition = { kind: 'absent' } as const;
    story.written(story.put('p', 'X', { w: 3, ttlSeconds: 30 }));
    expect(story.failed(story.put('p', 'Y', { condition })).code).toBe('precondition_failed');
    story.world.run(30_000);
    story.written(story.put('p', 'Y', { condition }));
    expect(story.found(story.get('q', { r: 3 }))).toMatchObject({ values: ['Y'], tombstones: 0 });
  });

  it('leaves a sibling that was written beside it what it is', () => {
    const story = expiring(4);
    story.written(story.put('p', 'brief', { w: 3, ttlSeconds: 30 }));
    story.written(story.put('q', 'lasting', { w: 3 }));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['brief', 'lasting']);
    story.world.run(2 * ROUND_MS);
    expect(story.found(story.get('p', { r: 3 }))).toMatchObject({ values: ['lasting'], tombstones: 0 });
    expect(story.ownersAgree()).toBe(true);
  });

  it('is known for as long as any other write when it has expired beside a deletion that a round has seen', () => {
    const story = expiring(21);
    const { world, A } = story;
    const context = story.written(story.put('p', 'old', { w: 3 }));
    story.written(story.remove('p', { w: 3, context }));
    const isFolded = () => story.stateAt(A)?.pruned !== undefined;
    expect(world.until(isFolded, 2 * ROUND_MS)).toBeDefined();
    world.run(50_000);
    story.written(story.put('p', 'brief', { w: 3, ttlSeconds: 5, idempotencyKey: 'once' }));
    // Rounds are 100 s apart.
    expect(world.until(() => story.row(A) === undefined, 2 * ROUND_MS)).toBeGreaterThan(100_000);
  });

  it('is not brought back by a repeat of its write', () => {
    const story = expiring(5);
    const { world } = story;
    const asking = { w: 3, ttlSeconds: 30, idempotencyKey: 'once' };
    story.written(story.put('p', 'X', asking));
    world.run(60_000);
    story.written(story.put('q', 'X', asking));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });

  // Seed 3406: the coordinator sent on what it had read as if the value had been deleted.
  it('stays what it is on its replicas when a write beside it is repeated', () => {
    const story = expiring(7);
    const { owners } = story;
    story.written(story.put('p', 'brief', { w: 3, ttlSeconds: 5 }));
    const any = { kind: 'matches', etags: ['*'] } as const;
    const { context } = story.found(story.get('p'));
    story.written(story.put('q', 'beside', { w: 3 }));
    const asking = { w: 3, idempotencyKey: 'once', condition: any, context };
    story.written(story.put('p', 'next', asking));
    story.written(story.put('q', 'last', { w: 3, ttlSeconds: 5 }));
    story.world.run(10_000);
    const digests = () => owners.map((node) => story.row(node)?.digest);
    const before = digests();
    story.written(story.put('p', 'next', asking));
    story.world.run(2_000);
    expect(digests()).toEqual(before);
  });

  // An older value comes from a stand-in while its owners are silent: what has expired there may have been replaced since.
  it('is not "not found" before R owners have said so, though all who answer have seen it expire', () => {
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

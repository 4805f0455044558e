import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { headSize } from '@circlet/shared/causality/state-codec.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';
import type { WorldOptions } from '../../world/world-options.ts';

const EVERY_MS = 100_000;
/** One round, with all that it waits for. */
const ROUND_MS = 200_000;

/** A cluster with clocks that agree, and rounds every few minutes. */
function reaping(seed: number, options: Partial<WorldOptions> = {}, reapEveryMs = EVERY_MS): Story {
  const repair = {
    everyMs: 3_000,
    bytesPerSecond: 8_000_000,
    scrubRowsPerSecond: 100,
    reapEveryMs,
  };
  const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });
  return new Story({ seed, storage: 4, repair, skew, ...options });
}

const rows = ({ world }: Story) => world.storage.map((node) => world.store(node).count('rows'));

/** X was there and is deleted, on all owners. */
function deleted(story: Story) {
  const context = story.written(story.put('p', 'X', { w: 3 }));
  return story.written(story.remove('q', { context, w: 3 }));
}

// @rule 8
describe('reap rounds (rule 8)', () => {
  it('take a deleted key off all disks', () => {
    const story = reaping(1);
    deleted(story);
    story.world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
    expect(story.found(story.get('p', { r: 3 }))).toMatchObject({ values: [], tombstones: 0 });
  });

  it('and leave a key that is written anew its value, whatever comes back of the old one', () => {
    const story = reaping(2);
    const { world, A } = story;
    const everything = world.tap({}, { copyAfterMs: 2 * ROUND_MS + 1_000 });
    const context = story.written(story.put('p', 'X', { w: 3 }));
    const old = world.cloneDisk(A);
    everything.stop();
    story.written(story.remove('q', { context, w: 3 }));
    world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
    story.written(story.put('p', 'Y', { w: 3 }));
    world.run(5_000);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
    world.crash(A);
    world.replaceDisk(A, old);
    world.start(A);
    world.run(3_000);
    expect(world.isRunning(A)).toBe(false);
    world.start(A);
    world.run(60_000);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
    expect(story.ownersAgree()).toBe(true);
    expect(world.logCount('machine_discarded')).toBe(1);
  });

  it('and leave nothing to a backup that is older than they are', () => {
    const story = reaping(7);
    const { world, A } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    const backup = world.takeBackup(A);
    story.written(story.remove('q', { context, w: 3 }));
    world.run(2 * ROUND_MS);
    world.crash(A);
    world.restore(A, backup);
    world.start(A);
    expect(world.until(() => world.memberState(A) === 'active', 60_000)).toBeDefined();
    world.run(10_000);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  // Those who fill it are slow, and still take away what the others have forgotten.
  it('and leave nothing to a pod that joins right afterwards', () => {
    const story = reaping(1, { vnodes: 4 });
    const { world, A } = story;
    for (let i = 0; i < 1_500; i++) story.put('p', 'x', { key: keyNamed(`filler ${i}`), w: 3 });
    world.run(1_000);
    const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
    for (const key of keys) {
      const context = story.written(story.put('p', 'X', { key, w: 3 }));
      story.written(story.remove('q', { key, context, w: 3 }));
    }
    world.addStorage('n5', 'n5');
    world.start('n5');
    for (let round = 0; round < 2; round++) {
      const before = world.newest?.reaped?.atMs;
      expect(world.until(() => world.newest?.reaped?.atMs !== before, 2 * ROUND_MS)).toBeDefined();
    }
    for (const node of world.storage) world.slow(node, 25);
    expect(world.operator.change(A, { verb: 'join', names: ['n5'] })).toBeUndefined();
    expect(world.until(() => world.newest?.move === undefined, 600_000)).toBeDefined();
    expect(keys.filter((key) => story.row('n5', 'rows', key) !== undefined)).toEqual([]);
  });

  it('and leave nothing to a backup that waits, restored, until the pod dies whose name it has', () => {
    const story = reaping(13, { storage: 3 });
    const { world, A, B } = story;
    const keys = Array.from({ length: 40 }, (_, i) => keyNamed(`k${i}`));
    const written = keys.map((key) => ({ key, context: story.written(story.put('p', 'X', { key, w: 3 })) }));
    const backup = world.takeBackup(A);
    world.addStorage('n4', 'n4');
    world.start('n4');
    world.run(3_000);
    // Some are no longer A's: its backup has them for others.
    expect(world.operator.change(B, { verb: 'join', names: ['n4'] })).toBeUndefined();
    expect(
      world.until(() => world.newest?.members.length === 4 && world.newest.move === undefined, 60_000),
    ).toBeDefined();
    for (const { key, context } of written) story.written(story.remove('p', { key, context, w: 3 }));
    world.addStorage('waiting', A);
    world.restore('waiting', backup);
    world.start('waiting');
    world.run(2 * ROUND_MS);
    expect([A, B, 'n4'].map((node) => world.store(node).count('rows'))).toEqual([0, 0, 0]);
    world.crash(A);
    const { disk } = world.store('waiting');
    const isBack = () => world.newest?.members.some((of) => of.disk === disk && of.state === 'active');
    expect(world.until(() => isBack() === true, 60_000)).toBeDefined();
    world.run(20_000);
    for (const key of keys) expect(story.found(story.get('q', { key, r: 3 })).values).toEqual([]);
  });

  it('and take nothing from a backup of a cluster before, which had no part in them', () => {
    const story = reaping(12, { storage: 3 });
    const { world, A, B, C } = story;
    const [dead, other] = [story.anotherKey(), keyNamed('other')];
    const old = story.written(story.put('p', 'old', { w: 3 }));
    const gone = story.written(story.put('p', 'gone', { key: dead, w: 3 }));
    const early = world.takeBackup(A);
    story.written(story.put('p', 'new', { context: old, w: 3 }));
    story.written(story.remove('p', { key: dead, context: gone, w: 3 }));
    const late = world.takeBackup(B);
    for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
    for (const id of [A, B, C]) world.restore(id, early);
    for (const id of [...world.storage, ...world.coordinators]) world.start(id);
    const areWhole = () => world.storage.every((id) => world.memberState(id) === 'active');
    expect(world.until(areWhole, 60_000)).toBeDefined();
    world.run(5_000);
    const context = story.written(story.put('p', 'X', { key: other, w: 3 }));
    story.written(story.remove('p', { key: other, context, w: 3 }));
    expect(world.until(() => world.newest?.reaped !== undefined, 2 * ROUND_MS)).toBeDefined();
    world.run(10_000);
    world.crash(B);
    world.restore(B, late);
    world.start(B);
    world.run(5_000);
    expect(world.until(areWhole, 60_000)).toBeDefined();
    world.run(10_000);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['new']);
    expect(story.found(story.get('p', { key: dead, r: 3 })).values).toEqual([]);
  });

  // @rule 9
  it('say nothing to a cluster that is founded anew from backups, whose epochs begin again', () => {
    const story = reaping(15, { storage: 3 });
    const { world, A, B, C } = story;
    let last = story.written(story.put('p', 'one', { w: 3 }));
    for (let round = 1; round <= 5; round++) {
      world.restart(A);
      world.run(3_000);
      last = story.written(story.put('q', `round ${round}`, { context: last, w: 3 }));
      world.run(ROUND_MS);
    }
    const backups = world.storage.map((id) => [id, world.takeBackup(id)] as const);
    for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
    for (const [id, backup] of backups) world.restore(id, backup);
    for (const id of [...world.storage, ...world.coordinators]) world.start(id);
    const areWhole = () => world.storage.every((id) => world.memberState(id) === 'active');
    expect(world.until(areWhole, 60_000)).toBeDefined();
    world.run(5_000);
    const { context: seen } = story.found(story.get('p', { r: 3 }));
    world.partition([C], ['p', 'q', A, B]);
    const context = story.written(story.put('p', 'three', { context: seen, w: 2, sloppy: false }));
    world.heal();
    world.partition(['q', C], ['p', A, B]);
    const answer = story.response(story.get('q', { context, r: 1, sloppy: false }));
    expect(answer).toMatchObject({ kind: 'failed' });
  });

  it('wait for a member that is away, and for hints', () => {
    const story = reaping(3);
    const { world, A, D } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    world.crash(A);
    story.written(story.remove('q', { context, w: 3 }));
    expect(story.row(D, 'hints')).toBeDefined();
    world.run(2 * ROUND_MS);
    expect(world.newest?.reaped).toBeUndefined();
    world.start(A);
    world.run(3 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  it('are not kept from a key for ever by a hint that cannot be read any more', () => {
    const story = reaping(3);
    const { world, A, D } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    world.crash(A);
    story.written(story.remove('p', { context }));
    story.corrupt(D, 'hints');
    world.start(A);
    world.run(4 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  it('are not tried again every minute while they come to nothing', () => {
    const story = reaping(19, {}, 2 * 3_600_000);
    const { world, A } = story;
    deleted(story);
    // One is ready and never tells what it had.
    world.tap({ from: A, kind: 'reapReport' }, 'drop');
    const isFirst = world.storage[0] === A;
    if (isFirst) world.tap({ to: A, kind: 'reapReport' }, 'drop');
    world.run(550_000);
    expect(world.newest).toMatchObject({ epoch: 2, reaped: undefined });
    // Nobody waits for what each member had then.
    let told = 0;
    world.tap({ kind: 'reapReport', where: () => ++told > 0 }, 'watch');
    world.run(10_000);
    expect(told).toBe(0);
  });

  // @rule 9
  it('leave a session that saw what is gone its answer (rule 9)', () => {
    const story = reaping(4);
    const { world, C } = story;
    const other = story.anotherKey();
    const context = deleted(story);
    const first = story.written(story.put('p', 'one', { key: other, w: 3 }));
    world.restart(story.A);
    world.run(3_000);
    const second = story.written(story.put('q', 'two', { key: other, context: first, w: 3 }));
    world.run(2 * ROUND_MS);
    expect(story.found(story.get('p', { context })).values).toEqual([]);
    world.crash(C);
    world.run(3_000);
    // What was folded says so itself; that a row is gone for good takes all owners.
    expect(story.found(story.get('p', { key: other, context: second })).values).toEqual(['two']);
    expect(story.failed(story.get('q', { context }))).toMatchObject({ code: 'stale_replicas' });
  });

  it('leave it also where the key was written anew, while all owners can be asked', () => {
    const story = reaping(20);
    const { world, C } = story;
    const context = deleted(story);
    world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
    story.written(story.put('p', 'Y', { w: 3 }));
    expect(story.found(story.get('p', { context })).values).toEqual(['Y']);
    world.crash(C);
    world.run(3_000);
    expect(story.failed(story.get('p', { context }))).toMatchObject({ code: 'stale_replicas' });
    expect(story.found(story.get('p')).values).toEqual(['Y']);
  });

  // Seeds 18, 1375 and 1410 of their days.
  // @rule 9
  it('leave a session its answer that read while a round was under way', () => {
    const story = reaping(8);
    const { world, A } = story;
    const first = story.written(story.put('p', 'one', { w: 3 }));
    world.restart(A);
    world.run(3_000);
    story.written(story.put('q', 'two', { context: first, w: 3 }));
    expect(world.until(() => world.newest?.reaping !== undefined, 2 * ROUND_MS)).toBeDefined();
    const { context } = story.found(story.get('p', { r: 3 }));
    expect(world.until(() => world.newest?.reaped !== undefined, 5_000)).toBeDefined();
    world.run(5_000);
    expect(story.found(story.get('p', { context })).values).toEqual(['two']);
  });

  it('have a write that was under way told anew by its lead, not sent on as it was read before', () => {
    const story = reaping(5);
    const { world, A, B, C } = story;
    world.run(ROUND_MS / 2 - 25_000);
    // B learns that X has no twin, and C hears of it only when it has been read and deleted.
    const late = world.tap({ from: 'p', to: C, kind: 'merge' }, 'drop');
    const put = story.put('p', 'X', { w: 3, timeoutMs: 60_000 });
    world.run(1_000);
    world.freeze('p');
    late.stop();
    const { context, values } = story.found(story.get('q', { r: 3 }));
    expect(values).toEqual(['X']);
    story.written(story.remove('q', { context, w: 3 }));
    expect(world.until(() => world.newest?.reaped !== undefined, 50_000)).toBeDefined();
    world.run(1_000);
    for (const owner of [A, B, C]) expect(story.stateAt(owner)?.history.actors).toHaveLength(1);
    world.thaw('p');
    story.response(put);
    world.run(5_000);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual([]);
  });

  describe('have nobody refused who asks an owner that has not heard of them yet', () => {
    /** Until p has heard of the round, and the owner has from nobody. */
    function lateFor<T>(story: Story, owner: string, before: () => T): T {
      const { world } = story;
      deleted(story);
      world.run(60_000);
      for (const from of world.storage)
        for (const kind of ['epochChosen', 'topologyResponse'] as const)
          world.tap({ from, to: owner, kind }, 'drop');
      const begun = before();
      const isBegun = () => world.coordinator('p').ring?.topology.reaping !== undefined;
      expect(world.until(isBegun, ROUND_MS)).toBeDefined();
      return begun;
    }

    it('for what is new', () => {
      const story = reaping(16);
      lateFor(story, story.C, () => undefined);
      const all = { key: story.anotherKey(), sloppy: false };
      const [put, get] = [story.put('p', 'X', { ...all, w: 3 }), story.get('p', { ...all, r: 3 })];
      story.written(put);
      story.found(get);
      expect(story.found(story.get('p', { ...all, r: 3 })).values).toEqual(['X']);
    });

    it('for a write that was under way, of which it alone can tell', () => {
      const story = reaping(16);
      const { world, A } = story;
      const { acks, put } = lateFor(story, A, () => ({
        acks: world.tap({ to: 'p', kind: 'mergeReply' }, 'drop'),
        put: story.put('p', 'X', { key: story.anotherKey(), w: 3, timeoutMs: 60_000 }),
      }));
      acks.stop();
      story.written(put);
      expect(story.found(story.get('q', { key: story.anotherKey(), r: 3 })).values).toEqual(['X']);
    });
  });

  it('leave a session its answer whose write was under way and superseded', () => {
    const story = reaping(11);
    const { world } = story;
    world.run(75_000);
    const acks = world.tap({ to: 'p', kind: 'mergeReply' }, 'drop');
    const put = story.put('p', 'X', { w: 3, timeoutMs: 60_000 });
    world.run(1_000);
    const { context } = story.found(story.get('q', { r: 3 }));
    story.written(story.remove('q', { context, w: 3 }));
    expect(world.until(() => world.newest?.reaping !== undefined, ROUND_MS)).toBeDefined();
    acks.stop();
    const own = story.written(put);
    expect(own.superseded).toBeDefined();
    expect(story.found(story.get('p', { context: own })).values).toEqual([]);
    world.run(5_000);
    expect(story.found(story.get('q', { context: own })).values).toEqual([]);
  });

  // @rule 9
  it('leave a session its answer whose write is repeated after them', () => {
    const story = reaping(9, { storage: 1, coordinators: 1, replicas: 1 });
    const { world, A } = story;
    const first = story.written(story.put('p', 'one'));
    world.restart(A);
    world.run(3_000);
    const put = () => story.put('p', 'two', { context: first, idempotencyKey: 'k' });
    const second = story.written(put());
    world.run(ROUND_MS / 2);
    expect(story.stateAt(A)?.pruned).toBeDefined();
    expect(story.found(story.get('p', { context: story.written(put()) })).values).toEqual(['two']);
    story.written(story.put('p', 'three', { context: second }));
    expect(story.found(story.get('p', { context: story.written(put()) })).values).toEqual(['three']);
  });

  it('and also when the write had a condition', () => {
    const story = reaping(18);
    const { world, A } = story;
    const first = story.written(story.put('p', 'one', { w: 3 }));
    world.restart(A);
    world.run(3_000);
    const gone = story.written(story.remove('p', { context: first, w: 3 }));
    const condition = { kind: 'absent' } as const;
    const put = () => story.put('p', 'two', { context: gone, condition, idempotencyKey: 'k', w: 3 });
    story.written(put());
    world.run(ROUND_MS / 2);
    expect(story.stateAt(A)?.pruned).toBeDefined();
    expect(story.found(story.get('p', { context: story.written(put()) })).values).toEqual(['two']);
  });

  // @rule 9
  it('leave a session its answer whose write was under way', () => {
    const story = reaping(10);
    const { world, A, C } = story;
    const first = story.written(story.put('p', 'one', { w: 3 }));
    world.restart(A);
    world.run(3_000);
    expect(world.until(() => world.nowMs > 60_000, ROUND_MS)).toBeDefined();
    const acks = world.tap({ to: 'p', kind: 'mergeReply' }, 'drop');
    const put = story.put('p', 'two', { context: first, w: 3, timeoutMs: 60_000 });
    expect(world.until(() => world.newest?.reaping !== undefined, ROUND_MS)).toBeDefined();
    acks.stop();
    const context = story.written(put);
    expect(world.until(() => world.newest?.reaped !== undefined, 5_000)).toBeDefined();
    world.run(5_000);
    expect(story.stateAt(C)?.history.actors).toHaveLength(1);
    expect(story.found(story.get('q', { context })).values).toEqual(['two']);
  });

  it('are as far apart as a repeated write is promised to be known, however long one takes to begin', () => {
    const story = reaping(13);
    const { world } = story;
    deleted(story);
    const votes = world.tap({ kind: 'epochPrepare' }, 'drop');
    expect(world.until(() => votes.seen > 0, ROUND_MS)).toBeDefined();
    world.run(EVERY_MS - 10_000);
    const put = () => story.put('p', 'X', { idempotencyKey: 'k', w: 3 });
    const writtenMs = world.nowMs;
    const context = story.written(put());
    story.written(story.remove('q', { context, w: 3 }));
    world.run(1_000);
    votes.stop();
    expect(world.until(() => world.newest?.reaped !== undefined, 60_000)).toBeDefined();
    world.run(writtenMs + EVERY_MS - 1_000 - world.nowMs);
    story.written(put());
    expect(story.found(story.get('q', { r: 3 })).values).toEqual([]);
  });

  it('go on when the clock was far ahead at the last one', () => {
    const ahead = { monoMs: 0, wallMs: 1.9e12 };
    const story = reaping(14, { storage: 1, coordinators: 1, replicas: 1, skew: () => ahead });
    const { world, A } = story;
    const kill = () => story.written(story.remove('p', { context: story.written(story.put('p', 'X')) }));
    kill();
    expect(world.until(() => world.newest?.reaped !== undefined, ROUND_MS)).toBeDefined();
    world.restart(A, { monoMs: 0, wallMs: 1.8e12 });
    world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0]);
  });

  // @rule 9
  it('keep the history of a key small that is written through a year in which an owner dies in each write', () => {
    const story = reaping(6, { storage: 3, coordinators: 1 });
    const { world, owners, A } = story;
    let context = story.written(story.put('p', 'before', { w: 3 }));
    let longest = 0;
    for (let day = 1; day <= 365; day++) {
      world.run(EVERY_MS);
      const dies = owners[day % 3] ?? '';
      // When it is the lead, another one leads the write too.
      world.crashOn(dies, { kind: dies === A ? 'lead' : 'merge' }, 'afterCommit');
      context = story.written(story.put('p', `day ${day}`, { context, idempotencyKey: `${day}` }));
      world.run(1_000);
      expect(world.isRunning(dies)).toBe(false);
      world.start(dies);
      world.run(3_000);
      const sizes = owners.map((owner) => headSize(story.stateAt(owner) ?? emptyState));
      longest = Math.max(longest, ...sizes);
    }
    expect(longest).toBeLessThan(200);
  }, 120_000);
});

// @rule 8
it('an old disk that is found again beside its successor brings nothing back by the hints that it holds', () => {
  const reaped = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const story = new Story({
    seed: 21,
    storage: 5,
    repair: reaped,
    skew: () => ({ monoMs: 0, wallMs: 1.8e12 }),
  });
  const { world, A, B, C, D } = story;
  world.crash(A);
  const context = story.written(story.put('p', 'X', { w: 3 }));
  expect(story.row(D, 'hints')).toBeDefined();
  world.addStorage('twin', D);
  world.isolate(D);
  world.start(A);
  world.run(60_000);
  world.start('twin');
  const { disk } = world.store('twin');
  const isBack = () => world.newest?.members.some((of) => of.disk === disk && of.state === 'active') === true;
  expect(world.until(isBack, 120_000)).toBeDefined();
  story.written(story.remove('p', { context, w: 3 }));
  world.run(600_000);
  expect([A, B, C].map((id) => story.row(id))).toEqual([undefined, undefined, undefined]);
  world.crash(A);
  story.written(story.put('p', 'Y', { w: 3 }));
  expect([story.row('twin', 'hints') !== undefined, story.holds(D)]).toEqual([true, ['X']]);
  world.heal();
  world.run(10_000);
  // So that the old disk would answer first.
  world.slow('twin', 5);
  world.start(A);
  world.run(30_000);
  expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
});

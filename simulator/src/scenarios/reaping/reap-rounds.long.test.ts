// A reap round removes tombstones and prunes histories, once every member has attested that it holds no older
// copy (rule 8). Afterwards nothing records the delete, so any old copy that got back in would resurrect the
// value. These scenarios try late frames, old disks, backups and hints.
//
// They also show that a context which names reaped dots is still accepted (rule 9). Otherwise a session read
// with it would fail with 503 forever.

import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { headSize } from '@circlet/shared/causality/state-codec.ts';
import { MERGE_FOREIGN } from '@circlet/storage/core/backup/restored-store.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';
import type { WorldOptions } from '../../world/world-options.ts';

const EVERY_MS = 100_000;
/** The duration of one reap round, including its waits. */
const ROUND_MS = 200_000;

/** Returns a cluster with synchronised clocks and a reap round every few minutes. */
function reapingCluster(seed: number, options: Partial<WorldOptions> = {}, reapEveryMs = EVERY_MS): Story {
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

/** Writes X and deletes it on all owners. Returns the context of the delete. */
function putAndDelete(story: Story) {
  const context = story.written(story.put('p', 'X', { w: 3 }));
  return story.written(story.remove('q', { context, w: 3 }));
}

// @rule 8
describe('reap rounds (rule 8)', () => {
  it('two reap rounds remove a deleted key from all disks', () => {
    const story = reapingCluster(1);
    putAndDelete(story);
    story.world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
    expect(story.found(story.get('p', { r: 3 }))).toMatchObject({ values: [], tombstones: 0 });
  });

  it('rounds go on although a scan of the hints ends among delivered ones', () => {
    const story = reapingCluster(1, { deletesPerScan: 1 });
    story.world.crash(story.A);
    story.settle(5_000);
    story.written(story.remove('q', { context: story.written(story.put('p', 'X')) }));
    story.settle();
    expect(story.hints()).toBe(1);
    story.world.restart(story.A);
    story.world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  it('a reaped key that is written again keeps its new value when old frames and an old disk return', () => {
    const story = reapingCluster(2);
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

  it('a backup from before a reap round restores no reaped value', () => {
    const story = reapingCluster(7);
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

  // The sources are slow, so the join overlaps with their applying the round.
  it('a node that joins right after a reap round receives no reaped row', () => {
    const story = reapingCluster(1, { vnodes: 4 });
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

  it('a restored backup that waits through reap rounds brings nothing back when it replaces its node', () => {
    const story = reapingCluster(13, { storage: 3 });
    const { world, A, B } = story;
    const keys = Array.from({ length: 40 }, (_, i) => keyNamed(`k${i}`));
    const written = keys.map((key) => ({ key, context: story.written(story.put('p', 'X', { key, w: 3 })) }));
    const backup = world.takeBackup(A);
    world.addStorage('n4', 'n4');
    world.start('n4');
    world.run(3_000);
    // After the join, A's backup holds some keys that A no longer owns.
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
    const isBack = () =>
      world.newest?.members.some((member) => member.disk === disk && member.state === 'active');
    expect(world.until(() => isBack() === true, 60_000)).toBeDefined();
    world.run(20_000);
    for (const key of keys) expect(story.found(story.get('q', { key, r: 3 })).values).toEqual([]);
  });

  it('with --merge-foreign, a backup from an earlier generation keeps its newer writes and deletes despite reap rounds in the new one', () => {
    const story = reapingCluster(12, { storage: 3 });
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
    const areActive = () => world.storage.every((id) => world.memberState(id) === 'active');
    expect(world.until(areActive, 60_000)).toBeDefined();
    world.run(5_000);
    const context = story.written(story.put('p', 'X', { key: other, w: 3 }));
    story.written(story.remove('p', { key: other, context, w: 3 }));
    expect(world.until(() => world.newest?.reaped !== undefined, 2 * ROUND_MS)).toBeDefined();
    world.run(10_000);
    world.crash(B);
    world.restore(B, late);
    const store = world.store(B);
    store.begin();
    store.writeMeta(MERGE_FOREIGN, Uint8Array.of(1));
    store.commit();
    world.start(B);
    world.run(5_000);
    expect(world.until(areActive, 60_000)).toBeDefined();
    world.run(10_000);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['new']);
    expect(story.found(story.get('p', { key: dead, r: 3 })).values).toEqual([]);
  });

  // Epochs start again in a new generation. If the restored rows kept their high reap epochs, C would claim
  // that the dot of "three" had been pruned.
  // @rule 9
  it('reap rounds of an earlier generation do not let a stale owner satisfy a session read in the new one', () => {
    const story = reapingCluster(15, { storage: 3 });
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
    const areActive = () => world.storage.every((id) => world.memberState(id) === 'active');
    expect(world.until(areActive, 60_000)).toBeDefined();
    world.run(5_000);
    const { context: seen } = story.found(story.get('p', { r: 3 }));
    world.partition([C], ['p', 'q', A, B]);
    const context = story.written(story.put('p', 'three', { context: seen, w: 2, sloppy: false }));
    world.heal();
    world.partition(['q', C], ['p', A, B]);
    const response = story.response(story.get('q', { context, r: 1, sloppy: false }));
    expect(response).toMatchObject({ kind: 'failed' });
  });

  it('a reap round waits for a member that is down, and for its hints', () => {
    const story = reapingCluster(3);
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

  it('a reap round that has begun removes nothing until every member has reported', () => {
    const story = reapingCluster(3);
    const { world } = story;
    putAndDelete(story);
    const before = rows(story);
    // n1 is first by name, so it runs the round and the others report to it.
    const silence = world.tap({ from: 'n4', kind: 'reapReport' }, 'drop');
    expect(world.until(() => world.newest?.reaping !== undefined, ROUND_MS)).toBeDefined();
    world.run(ROUND_MS);
    expect(world.newest?.reaped).toBeUndefined();
    expect(rows(story)).toEqual(before);
    silence.stop();
    world.run(3 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  it('a corrupt hint does not block the reaping of its key forever', () => {
    const story = reapingCluster(3);
    const { world, A, D } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    world.crash(A);
    story.written(story.remove('p', { context }));
    story.corrupt(D, 'hints');
    world.start(A);
    world.run(4 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
  });

  it('a reap round that fails is not retried every minute', () => {
    const story = reapingCluster(19, {}, 2 * 3_600_000);
    const { world, A } = story;
    putAndDelete(story);
    // One member is ready for the round, but its report never arrives.
    world.tap({ from: A, kind: 'reapReport' }, 'drop');
    const isFirst = world.storage[0] === A;
    if (isFirst) world.tap({ to: A, kind: 'reapReport' }, 'drop');
    world.run(550_000);
    expect(world.newest).toMatchObject({ epoch: 2, reaped: undefined });
    // The members have stopped sending reports for the abandoned round.
    let reports = 0;
    world.tap({ kind: 'reapReport', where: () => ++reports > 0 }, 'watch');
    world.run(10_000);
    expect(reports).toBe(0);
  });

  // @rule 9
  it('a session read with a reaped context succeeds, and needs all owners only if the row is gone (rule 9)', () => {
    const story = reapingCluster(4);
    const { world, C } = story;
    const other = story.anotherKey();
    const context = putAndDelete(story);
    const first = story.written(story.put('p', 'one', { key: other, w: 3 }));
    world.restart(story.A);
    world.run(3_000);
    const second = story.written(story.put('q', 'two', { key: other, context: first, w: 3 }));
    world.run(2 * ROUND_MS);
    expect(story.found(story.get('p', { context })).values).toEqual([]);
    world.crash(C);
    world.run(3_000);
    // A pruned row records that it was pruned, so a quorum is enough. Only all owners together can show that
    // a missing row was reaped.
    expect(story.found(story.get('p', { key: other, context: second })).values).toEqual(['two']);
    expect(story.failed(story.get('q', { context }))).toMatchObject({ code: 'stale_replicas' });
  });

  it('a session read with a reaped context succeeds on a rewritten key while all owners are reachable', () => {
    const story = reapingCluster(20);
    const { world, C } = story;
    const context = putAndDelete(story);
    world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0, 0, 0, 0]);
    story.written(story.put('p', 'Y', { w: 3 }));
    expect(story.found(story.get('p', { context })).values).toEqual(['Y']);
    world.crash(C);
    world.run(3_000);
    expect(story.failed(story.get('p', { context }))).toMatchObject({ code: 'stale_replicas' });
    expect(story.found(story.get('p')).values).toEqual(['Y']);
  });

  // @rule 9
  it('a context that was read during a reap round is accepted after the round', () => {
    const story = reapingCluster(8);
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

  it('a write in flight across a reap round is reconfirmed by its lead, so its stale copy resurrects nothing', () => {
    // Whether p would send its stale copy depends on the bus's random delays.
    for (let seed = 1; seed <= 8; seed++) {
      const story = reapingCluster(seed);
      const { world, A, B, C } = story;
      // The scrub finds the tombstone after 121 s, and the ready check at 131 s begins the round.
      world.run(ROUND_MS / 2 - 15_000);
      // B learns that X is single-attempt. p freezes with its copy for C undelivered, and thaws after X is
      // deleted and pruned.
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
    }
  });

  describe('an owner that has not heard of a reap round yet', () => {
    /**
     * Keeps the news of a round from `owner`, calls `before`, and runs until coordinator p knows that the
     * round has begun.
     */
    function lateFor<T>(story: Story, owner: string, before: () => T): T {
      const { world } = story;
      putAndDelete(story);
      world.run(60_000);
      for (const from of world.storage)
        for (const kind of ['epochChosen', 'topologyResponse'] as const)
          world.tap({ from, to: owner, kind }, 'drop');
      const begun = before();
      const isBegun = () => world.coordinator('p').ring?.topology.reaping !== undefined;
      expect(world.until(isBegun, ROUND_MS)).toBeDefined();
      return begun;
    }

    it('new requests succeed on an owner that has not heard of the reap round yet', () => {
      const story = reapingCluster(16);
      lateFor(story, story.C, () => undefined);
      const all = { key: story.anotherKey(), sloppy: false };
      const [put, get] = [story.put('p', 'X', { ...all, w: 3 }), story.get('p', { ...all, r: 3 })];
      story.written(put);
      story.found(get);
      expect(story.found(story.get('p', { ...all, r: 3 })).values).toEqual(['X']);
    });

    it('a write in flight is reconfirmed by a lead that has not heard of the reap round yet', () => {
      const story = reapingCluster(16);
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

  it('the context of a write that was superseded while in flight across a reap round is accepted', () => {
    const story = reapingCluster(11);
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
  it('the context of a write that is retried after a reap round is accepted', () => {
    const story = reapingCluster(9, { storage: 1, coordinators: 1, replicas: 1 });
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

  it('the context of a conditional write that is retried after a reap round is accepted', () => {
    const story = reapingCluster(18);
    const { world, A } = story;
    const first = story.written(story.put('p', 'one', { w: 3 }));
    world.restart(A);
    world.run(3_000);
    const context = story.written(story.put('p', 'between', { context: first, w: 3 }));
    const condition = { kind: 'matches', etags: ['*'] } as const;
    const put = () => story.put('p', 'two', { context, condition, idempotencyKey: 'k', w: 3 });
    story.written(put());
    world.run(ROUND_MS / 2);
    expect(story.stateAt(A)?.pruned).toBeDefined();
    expect(story.found(story.get('p', { context: story.written(put()) })).values).toEqual(['two']);
  });

  // @rule 9
  it('the context of a write that was in flight across a reap round is accepted', () => {
    const story = reapingCluster(10);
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

  it('a superseded id is remembered for a full reap interval, even if the previous round was slow to begin', () => {
    const story = reapingCluster(13);
    const { world } = story;
    putAndDelete(story);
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

  it('reap rounds continue after a round that ran while the clock was far ahead', () => {
    const ahead = { monoMs: 0, wallMs: 1.9e12 };
    const story = reapingCluster(14, { storage: 1, coordinators: 1, replicas: 1, skew: () => ahead });
    const { world, A } = story;
    const kill = () => story.written(story.remove('p', { context: story.written(story.put('p', 'X')) }));
    kill();
    expect(world.until(() => world.newest?.reaped !== undefined, ROUND_MS)).toBeDefined();
    world.restart(A, { monoMs: 0, wallMs: 1.8e12 });
    world.run(2 * ROUND_MS);
    expect(rows(story)).toEqual([0]);
  });

  // @rule 9
  it('reap rounds keep a history small through 365 writes that each crash an owner', () => {
    const story = reapingCluster(6, { storage: 3, coordinators: 1 });
    const { world, owners, A } = story;
    let context = story.written(story.put('p', 'before', { w: 3 }));
    let longest = 0;
    for (let day = 1; day <= 365; day++) {
      world.run(EVERY_MS);
      const dies = owners[day % 3] ?? '';
      // When the lead crashes, another owner leads the write again.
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
  }, 600_000);
});

// @rule 8
it('hints on a replaced disk that reappears beside its successor bring no reaped value back', () => {
  const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const story = new Story({
    seed: 21,
    storage: 5,
    repair,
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
  const isBack = () =>
    world.newest?.members.some((member) => member.disk === disk && member.state === 'active') === true;
  expect(world.until(isBack, 120_000)).toBeDefined();
  story.written(story.remove('p', { context, w: 3 }));
  world.run(600_000);
  expect([A, B, C].map((id) => story.row(id))).toEqual([undefined, undefined, undefined]);
  world.crash(A);
  story.written(story.put('p', 'Y', { w: 3 }));
  expect(story.row('twin', 'hints') !== undefined).toBe(true);
  expect(story.holds(D)).toEqual(['X']);
  world.heal();
  world.run(10_000);
  // Slow down the successor, so that the old disk responds first.
  world.slow('twin', 5);
  world.start(A);
  world.run(30_000);
  expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
});

// A key that is written continuously never has the same state on all owners at once. Reap rounds must still
// prune it, and must still reap the other keys of its vnode (rule 8).

import { type Context, emptyContext } from '@circlet/shared/causality/context.ts';
import { describe, expect, it } from 'vitest';
import { type RequestOptions, Story } from '../story.ts';
import { Watcher } from '../watcher.ts';

/** The duration of one reap round, including its waits. */
const ROUND_MS = 200_000;

/**
 * Returns a cluster in which one owner lags by 900 ms, and `write`, which starts a client that rewrites the
 * key continuously.
 */
function busyCluster(identify: (n: number) => RequestOptions, pauseMs = 400) {
  const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const story = new Story({ seed: 1, storage: 4, repair, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  const { world } = story;
  const lagging = story.owners.filter((owner) => owner !== story.preferences(story.key).lead).slice(0, 1);
  world.tap({ to: lagging, kind: 'merge' }, { delayMs: 900 });
  const writer = { writes: 0, failed: 0, isStopped: false, context: undefined as Context | undefined };
  const write = () =>
    story.put('p', `${++writer.writes}`, {
      ...identify(writer.writes),
      ...(writer.context && { context: writer.context }),
      onResponse: ({ response }) => {
        if (response?.kind === 'written') writer.context = response.context;
        else writer.failed++;
        if (!writer.isStopped) world.time.after(pauseMs, write);
      },
    });
  const rounds = (count: number) => {
    for (let round = 0; round < count; round++) {
      const before = world.newest?.reaped?.atMs;
      expect(world.until(() => world.newest?.reaped?.atMs !== before, 2 * ROUND_MS)).toBeDefined();
    }
    world.run(5_000);
  };
  return { story, world, writer, write, rounds };
}

// @rule 8
describe('reap rounds and a continuously written key (rule 8)', () => {
  it('a continuously written key does not keep reap rounds from removing a deleted key of its vnode', () => {
    const { story, writer, write, rounds } = busyCluster(() => ({}));
    const key = story.anotherKey();
    const context = story.written(story.put('p', 'X', { key, w: 3 }));
    story.written(story.remove('p', { key, context, w: 3 }));
    write();
    rounds(2);
    expect(story.owners.map((owner) => story.row(owner, 'rows', key))).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect(writer.failed).toBe(0);
    expect(story.found(story.get('q')).values).toHaveLength(1);
  });

  it('a continuously written key forgets a superseded id in the second reap round, not in the first', () => {
    const { story, writer, write, rounds } = busyCluster(
      (n) => ({ idempotencyKey: 'writer', sequence: n }),
      1,
    );
    // With this many superseded ids contexts are truncated, so the writes in flight at the end of a round
    // carry the whole row.
    writer.context = story.written(story.put('p', 'first'));
    for (let n = 0; n < 50; n++)
      writer.context = story.written(
        story.put('p', `${n}`, { idempotencyKey: `once-${n}`, context: writer.context, w: 3 }),
      );
    const ids = story.stateAt(story.A)?.supersededIds ?? [];
    expect(ids).toHaveLength(49);
    const remembered = () =>
      story.owners.map(
        (owner) => story.stateAt(owner)?.supersededIds.filter((id) => ids.includes(id)).length,
      );
    write();
    const late = story.world.tap({ from: 'p', kind: 'merge' }, { delayMs: 350 });
    rounds(1);
    expect(remembered()).toEqual([49, 49, 49]);
    rounds(1);
    expect(remembered()).toEqual([0, 0, 0]);
    expect(late.seen).toBeGreaterThan(100);
  });
});

// @rule 8
it('a tombstone that one owner has not pruned does not return beside the write that replaced it', () => {
  const { story, world, rounds } = busyCluster(() => ({}));
  // The id of the second tombstone says that the first needs no id, so only its dot keeps the first dead.
  for (const _ of ['first', 'second']) story.written(story.remove('p', { context: emptyContext, w: 3 }));
  story.written(story.put('p', 'old', { context: emptyContext, w: 3 }));
  const { context } = story.found(story.get('p', { r: 3 }));
  const suspect = story.C;
  world.run(30_000);
  story.corrupt(suspect);
  story.response(story.get('p', { r: 3 }));
  rounds(1);
  expect(story.isSuspect(suspect)).toBe(true);
  // The suspect owner has sent its row to the others by now.
  expect(story.stateAt(story.A)?.siblings).toHaveLength(1);

  story.written(story.put('p', 'new', { context, w: 3 }));
  story.settle(30_000);
  const siblings = story.owners.map((owner) => story.stateAt(owner)?.siblings.length);
  expect(siblings).toEqual([1, 1, 1]);
});

/** Returns a story in which B keeps superseded ids that the other owners prune with every write. */
function restartedDuringRound() {
  const { story, world, writer, write, rounds } = busyCluster((n) => ({
    idempotencyKey: 'writer',
    sequence: n,
  }));
  for (let n = 0; n < 5; n++)
    writer.context = story.written(
      story.put('p', `${n}`, {
        idempotencyKey: `once-${n}`,
        w: 3,
        ...(writer.context && { context: writer.context }),
      }),
    );
  write();
  rounds(1);
  const before = world.newest?.reaped?.atMs;
  world.until(() => world.newest?.reaping !== undefined, ROUND_MS);
  world.run(5_000);
  writer.isStopped = true;
  // The owner has agreed to the round, but hears of its end only after a restart.
  world.until(() => world.newest?.reaped?.atMs !== before, ROUND_MS);
  world.crash(story.B);
  world.start(story.B);
  return { story, world };
}

// @rule 8
it('owners that disagree on the ids of a busy row do not swap their states over and over, and agree in the end', () => {
  const { story, world } = restartedDuringRound();
  const stamps = () => story.owners.map((owner) => story.row(owner)?.hintedAtMs);
  story.written(story.put('p', 'prunes two owners', { w: 3 }));
  world.run(10_000);
  expect(story.ownersAgree()).toBe(false);
  const before = stamps();
  story.response(story.get('p', { r: 3 }));
  world.run(20_000);
  expect(stamps()).toEqual(before);
  expect(world.until(() => story.ownersAgree(), 90_000)).toBeDefined();
});

// @rule 8
it('a watch does not read a key over and over whose owner has restarted during a reap round', () => {
  const { story, world } = restartedDuringRound();
  story.written(story.put('p', 'prunes two owners', { w: 3 }));
  world.run(10_000);
  const reads = world.tap({ kind: 'read' }, 'watch');
  new Watcher(story, { key: story.key, isPrefix: false }).connect('p');
  story.response(story.get('p', { r: 3 }));
  world.run(5_000);
  expect(reads.seen).toBeLessThan(100);
});

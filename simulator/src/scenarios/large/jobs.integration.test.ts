// Each job runs beside requests, on stores that have outgrown their caches.

import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { expect, it } from 'vitest';
import { ClusterBackups } from '../../world/cluster-backups.ts';
import { keyNamed } from '../story.ts';
import { Watcher } from '../watcher.ts';
import { LargeStory } from './large-story.ts';
import type { Measurement } from './measurement.ts';

/** Reading one leaf at once takes 140 ms. */
const STALL_MS = 50;

/** Runs `job` beside requests, and expects that it stalls neither them nor a node. */
function besideRequests(story: LargeStory, job: () => void): Measurement {
  const stop = story.load(50, 100);
  story.world.run(200);
  story.take();
  job();
  stop();
  const measured = story.take();
  expect(measured.refused + measured.failed).toBe(0);
  expect(measured.longestMs).toBeLessThan(STALL_MS);
  expect(measured.p99).toBeLessThan(STALL_MS);
  return measured;
}

/** Polls, because some conditions cost more than an event. */
function runUntil({ world }: LargeStory, holds: () => boolean, maxMs: number): void {
  for (let ms = 0; ms < maxMs && !holds(); ms += 100) world.run(100);
  expect(holds()).toBe(true);
}

const storedKeys = (count: number) => Array.from({ length: count }, (_, n) => keyNamed(`k${n}`));

it.each(['stop', 'crash'] as const)('a start after a %s begins no pass over the store', (exit) => {
  const story = new LargeStory();
  besideRequests(story, () => story.world.run(1_000));
  story.world[exit]('n1');
  story.world.start('n1');
  story.world.run(1_000);
  expect(story.take().scannedBy['n1'] ?? 0).toBeLessThan(20);
  expect(story.world.node('n1').stats.liveKeys).toBeDefined();
  expect(besideRequests(story, () => story.world.run(2_000)).scanned).toBeLessThan(1_000);
});

it('a tree build stalls no request', () => {
  const story = new LargeStory();
  story.restartWithoutTrees('n1');
  expect(besideRequests(story, () => story.world.run(4_000)).scanned).toBeGreaterThan(10_000);
});

it('the sweep of intents after a start stalls no request', () => {
  const story = new LargeStory();
  const { world } = story;
  world.stop('n1');
  const store = world.store('n1');
  store.begin();
  for (const key of storedKeys(500)) store.indexIntent(locate(key), true);
  store.commit();
  world.start('n1');
  world.run(600);
  besideRequests(story, () => world.run(4_000));
  expect(store.indexedIntents()).toEqual([]);
});

it('the scrub of leaves that are being written stalls no request', () => {
  const story = new LargeStory({ vnodes: 1, rowsPerLeaf: 6_000, repair: { scrubRowsPerSecond: 2_000 } });
  expect(besideRequests(story, () => story.world.run(6_000)).scanned).toBeGreaterThan(20_000);
  expect(story.world.alarms).toEqual([]);
});

it('the scrub recounts the last leaf of its pass at its usual rate', () => {
  const repair = { everyMs: 1e12, scrubRowsPerSecond: 1e6 };
  const story = new LargeStory({ vnodes: 1, rowsPerLeaf: 200, readMs: 0, repair });
  const { world } = story;
  const keys = Array.from({ length: 2_000 }, (_, n) => keyNamed(`k${n}`));
  story.corrupt('n1', 'rows', keys.toSorted((a, b) => locate(a).prefix - locate(b).prefix).at(-1));
  const requests = world.tap({ kind: 'rowsRequest' }, 'drop');
  runUntil(story, () => requests.seen > 0, 70_000);
  world.run(1_000);
  story.take();
  world.run(3_000);
  expect(story.take().scannedBy['n1'] ?? 0).toBe(0);
});

it('replacing a corrupt row stalls no request, and leaves equal trees', () => {
  const story = new LargeStory({ vnodes: 1 });
  const { world, A, C } = story;
  besideRequests(story, () => {
    story.corrupt(C);
    story.written(story.put('p', 'new'));
    world.run(3_000);
  });
  runUntil(story, () => world.rootOf(C, 0) === world.rootOf(A, 0), 30_000);
  // The node then counts its keys again.
  world.run(8_000);
  expect(besideRequests(story, () => world.run(2_000)).scannedBy[C]).toBeGreaterThan(1_000);
});

it('a reap round and its pruning stall no request', () => {
  const story = new LargeStory({ areDeleted: true, repair: { reapEveryMs: 1_000, scrubRowsPerSecond: 100 } });
  const { world } = story;
  runUntil(story, () => world.newest?.reaping !== undefined, 120_000);
  expect(besideRequests(story, () => world.run(6_000)).scanned).toBeGreaterThan(10_000);
  expect(world.newest?.reaped).toBeDefined();
});

it('pruning that outlasts the interval of reap rounds leaves time for anti-entropy', () => {
  const repair = { reapEveryMs: 1_000, scrubRowsPerSecond: 10 };
  const story = new LargeStory({
    vnodes: 1,
    keys: 200,
    rowsPerLeaf: 24,
    readMs: 100,
    areDeleted: true,
    repair,
  });
  const { world } = story;
  runUntil(story, () => world.newest?.reaped !== undefined, 200_000);
  story.take();
  runUntil(story, () => world.newest?.reaping !== undefined, 400_000);
  expect(story.take().messages.treeRoots).toBeGreaterThan(30);
});

it('a sweep stalls no request', () => {
  const story = new LargeStory({ keys: 10_000, ttlSeconds: 1, repair: { scrubRowsPerSecond: 100 } });
  const { world } = story;
  runUntil(story, () => story.measured.messages.sweepFree !== undefined, 120_000);
  expect(besideRequests(story, () => world.run(3_000)).messages.sweepFree).toBeGreaterThan(20);
});

it("a watch's first listing and its later scan stall no request", () => {
  const story = new LargeStory({ keys: 1_000 });
  const { world } = story;
  const watcher = new Watcher(story, { key: keyNamed('k'), isPrefix: true });
  const catchUp = (): void => {
    watcher.connect('p');
    runUntil(story, () => watcher.isCurrent, 30_000);
    watcher.disconnect();
  };
  besideRequests(story, catchUp);
  expect(watcher.copy.size).toBe(1_000);
  story.written(story.put('p', 'missed', { w: 3 }));
  // A restart empties the journal and the cache.
  for (const node of world.storage) world.stop(node);
  for (const node of world.storage) world.start(node);
  world.run(5_000);
  expect(besideRequests(story, catchUp).coldReads).toBeGreaterThan(1_000);
  expect(watcher.changes).toBe(1_001);
});

it.each([
  ['values', false, 2_000],
  ['tombstones', true, 0],
])('a listing of %s stalls no request', (_, areDeleted, expected) => {
  const story = new LargeStory({ areDeleted });
  let listed = 0;
  besideRequests(story, () => {
    for (let from: Uint8Array | undefined = keyNamed('k'); from !== undefined;) {
      const page = story.list('p', { from, end: keyNamed('l'), r: 2 });
      listed += page.names.length;
      from = page.next;
    }
  });
  expect(listed).toBe(expected);
});

it('the cleanup after a move stalls no request', () => {
  const story = new LargeStory({ spares: 1, keys: 8_000, rowsPerLeaf: 0 });
  const { world } = story;
  const keys = storedKeys(8_000).filter((_, n) => n % 100 === 0);
  const copies = () =>
    keys.flatMap((key) => world.storage.filter((node) => story.row(node, 'rows', key) !== undefined)).length;
  expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
  runUntil(
    story,
    () => copies() > 3 * keys.length && world.coordinator('p').ring?.isMoving === false,
    60_000,
  );
  expect(copies()).toBeGreaterThan(3 * keys.length);
  besideRequests(story, () => runUntil(story, () => copies() === 3 * keys.length, 60_000));
});

it('a backup stalls no request', () => {
  const backups = new ClusterBackups();
  const story = new LargeStory({ world: { backups: backups.open, hostJobs: backups.paced } });
  const { world } = story;
  const { scanned } = besideRequests(story, () => {
    for (const node of world.storage) world.sendAsCoordinator(node, { kind: 'backupRequest' });
    world.run(5_000);
  });
  expect(scanned).toBeGreaterThan(10_000);
});

// Work takes no virtual time, so these scenarios show the pace that a node allows itself.

import type { NodeList } from '@circlet/shared/api/cluster.ts';
import { must } from '@circlet/shared/assert.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import type { RepairOptions } from '@circlet/storage/core/anti-entropy/anti-entropy.ts';
import { Runner } from '@circlet/storage/core/background/runner.ts';
import { JOBS } from '@circlet/storage/core/jobs.ts';
import { encodeRow } from '@circlet/storage/core/store/row.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { SimulatedHttp } from '../simulated-http.ts';
import { keyNamed, Story } from '../story.ts';

const ROWS = 6_000;
const DEFAULTS: RepairOptions = {
  everyMs: 5_000,
  bytesPerSecond: 8 * 1024 * 1024,
  refillBytesPerSecond: Number.POSITIVE_INFINITY,
  scrubRowsPerSecond: 1,
};

/** Three nodes that hold the same rows. */
function filled(rows = ROWS, repair = DEFAULTS, vnodes = 8): Story {
  const story = new Story({ seed: 1, storage: 3, vnodes, repair });
  const { world } = story;
  story.written(story.put('p', 'v'.repeat(256), { w: 3 }));
  const value = encodeRow(must(story.row(story.B), 'the row is written'));
  const keys = Array.from({ length: rows - 1 }, (_, i) => keyNamed(`k${i}`));
  for (const node of story.owners) {
    const store = world.store(node);
    store.begin();
    for (const key of keys) store.put('rows', { prefix: prefixOf(positionOf(key)), key }, value);
    store.commit();
    // The trees lack these rows until a crash has them rebuilt.
    world.crash(node);
  }
  for (const node of story.owners) world.start(node);
  world.run(5_000);
  return story;
}

/** Runs until a condition holds, beside a client that writes to all nodes or beside none. Returns how long. */
function runUntil(story: Story, clients: 'busy' | 'idle', holds: () => boolean): number {
  const { world } = story;
  const beganMs = world.nowMs;
  while (!holds()) {
    if (clients === 'busy') story.put('p', 'v', { key: keyNamed(`at ${world.nowMs}`) });
    world.until(holds, 100);
    if (world.nowMs - beganMs > 60_000) throw new Error('the condition never held');
  }
  return world.nowMs - beganMs;
}

/** Wipes A, and returns once its refill has brought the first rows. */
function beginRefill(story: Story, clients: 'busy' | 'idle') {
  const { world, A } = story;
  const wanted = world.store(A).count('rows');
  const responses = world.tap({ to: A, kind: 'refillResponse' }, 'watch');
  world.crash(A);
  world.wipe(A);
  world.start(A);
  runUntil(story, clients, () => responses.seen > 0);
  const pages = () =>
    responses.frames.flatMap(({ messages }) =>
      messages.flatMap((message) => (message.kind === 'refillResponse' ? message.entries.length : [])),
    );
  const rows = () => pages().reduce((sum, length) => sum + length, 0);
  return { pages, rows, isDone: () => world.store(A).count('rows') >= wanted };
}

async function transferAt(http: SimulatedHttp) {
  const { nodes } = (await (await http.request('/v1/cluster/nodes')).json()) as NodeList;
  return nodes.flatMap(({ jobs = [] }) => jobs).find(({ name }) => name === 'transfer');
}

describe('the pace of a refill', () => {
  it('an idle cluster refills a node without pauses, and sends each row once', () => {
    const story = filled();
    const refill = beginRefill(story, 'idle');
    expect(runUntil(story, 'idle', refill.isDone)).toBeLessThan(100);
    runUntil(story, 'idle', () => story.world.memberState(story.A) === 'active');
    expect(refill.rows()).toBe(ROWS);
  });

  it('a refill does not pause for clients that leave the nodes time', () => {
    const story = filled();
    const refill = beginRefill(story, 'busy');
    expect(runUntil(story, 'busy', refill.isDone)).toBeLessThan(200);
  });

  it('a refill of an idle cluster keeps to a rate that the operator has set', () => {
    const story = filled(ROWS, { ...DEFAULTS, bytesPerSecond: 500_000, refillBytesPerSecond: undefined });
    const refill = beginRefill(story, 'idle');
    const seconds = runUntil(story, 'idle', refill.isDone) / 1000;
    const rate = story.world.node(story.A).report.filling.bytes / seconds;
    expect(rate).toBeGreaterThan(450_000);
    expect(rate).toBeLessThan(525_000);
  });

  it('the list of nodes gives the time that a refill has left, until it ends', async () => {
    const story = filled(ROWS, { ...DEFAULTS, refillBytesPerSecond: 100_000 }, 256);
    const http = new SimulatedHttp(story, 'q');
    const refill = beginRefill(story, 'idle');
    story.world.run(13_000);
    const ratio = Number((await transferAt(http))?.leftMs) / runUntil(story, 'idle', refill.isDone);
    expect(ratio).toBeGreaterThan(0.5);
    expect(ratio).toBeLessThan(2.5);
    story.world.run(5_000);
    expect(await transferAt(http)).toBeUndefined();
  });

  it('a refill has no time left while it waits for a dead owner, although the other still sends rows', async () => {
    const story = filled(600, { ...DEFAULTS, refillBytesPerSecond: 3_000 });
    const http = new SimulatedHttp(story, 'q');
    beginRefill(story, 'idle');
    story.world.crash(story.B);
    story.world.run(25_000);
    expect(await transferAt(http)).toMatchObject({ leftMs: null });
    story.world.start(story.B);
    story.world.run(3_000);
    expect((await transferAt(http))?.leftMs).toBeGreaterThan(0);
  });

  it('reads do not wait for a refilling node', () => {
    const story = filled(100);
    const { world, A, B } = story;
    world.tap({ from: B, kind: 'refillResponse' }, 'drop');
    beginRefill(story, 'idle');
    world.run(3_000);
    world.slow(A, 50);
    const latencies = Array.from({ length: 10 }, () => {
      world.run(300);
      const beganMs = world.nowMs;
      story.found(story.get('p'));
      return world.nowMs - beganMs;
    });
    expect(Math.max(...latencies)).toBeLessThan(4);
  });

  it('a refilling node leads no write, and its jobs make no room for the copies that it gets', () => {
    const story = filled(100);
    const { world, A, B } = story;
    world.tap({ from: B, kind: 'refillResponse' }, 'drop');
    beginRefill(story, 'idle');
    world.run(3_000);
    const leads = world.tap({ to: A, kind: 'lead' }, 'watch');
    const onRequest = vi.spyOn(Runner.prototype, 'onRequest');
    onTestFinished(() => onRequest.mockRestore());
    for (let i = 0; i < 30; i++) story.written(story.put('p', 'v', { key: keyNamed(`new ${i}`), w: 3 }));
    expect(leads.seen).toBe(0);
    // Only the two other nodes count the requests.
    expect(new Set(onRequest.mock.contexts).size).toBe(2);
  });

  it('a silent owner does not keep a refill from fetching every vnode from another', () => {
    const story = filled();
    story.world.tap({ from: story.B, kind: 'refillResponse' }, 'drop');
    const refill = beginRefill(story, 'idle');
    expect(runUntil(story, 'idle', refill.isDone)).toBeLessThan(5_000);
    expect(story.world.memberState(story.A)).toBe('refilling');
  });
});

it('a refill makes its sources finish their pruning at full pace, because it must wait for that', () => {
  const story = filled(ROWS, { ...DEFAULTS, scrubRowsPerSecond: 1_000, reapEveryMs: 60_000 });
  const { world, A, B } = story;
  story.written(story.remove('p', { context: story.found(story.get('p')).context, w: 3 }));
  // Routine pruning makes no progress, as on a large and busy node.
  vi.spyOn(JOBS.prune, 'run').mockImplementation(() => undefined);
  onTestFinished(() => void vi.restoreAllMocks());
  expect(world.until(() => world.newest?.reaped !== undefined, 300_000)).toBeDefined();
  world.run(10_000);
  expect(world.node(B).report.reaping.waitsFor).toBe('start');
  world.crash(A);
  world.wipe(A);
  world.start(A);
  expect(world.until(() => world.memberState(A) === 'active', 30_000)).toBeDefined();
});

describe('the pace of a tree build', () => {
  it('a node that has lost its trees builds them without pauses, also beside clients', () => {
    const story = filled();
    const { world, A } = story;
    const buildMs = (clients: 'busy' | 'idle') => {
      const builds = world.logCount('trees_built');
      story.restartWithoutTrees(A);
      return runUntil(story, clients, () => world.logCount('trees_built') > builds);
    };
    const idleMs = buildMs('idle');
    expect(buildMs('busy') - idleMs).toBeLessThan(100);
  });
});

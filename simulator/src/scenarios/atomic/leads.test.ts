// All coordinators send the operations on an atomic key to one lead (rule 31). These scenarios count the
// messages and receipts that this costs, also when the lead changes.

import { must } from '@circlet/shared/assert.ts';
import { RECEIPT_BYTES } from '@circlet/shared/atomic/receipts.ts';
import { registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { describe, expect, it } from 'vitest';
import { AtomicStory, increment, nameOf, put } from './atomic-story.ts';

function receiptsAt({ story, world, key }: AtomicStory, node: string): number {
  const state = must(story.stateAt(node, 'rows', key), 'the node has the key');
  return valueOf(registerOf(state, world.newest?.generation ?? '')).receipts.length / RECEIPT_BYTES;
}

// @rule 31
describe('the lead of an atomic key (rule 31)', () => {
  it('a compare-and-set of a held key takes one proposal and one vote per other owner, and no read', () => {
    const atomic = new AtomicStory();
    const { etag } = atomic.written('p', put(0));
    atomic.story.settle();
    const taps = (['read', 'propose', 'vote'] as const).map((kind) => atomic.world.tap({ kind }, 'watch'));
    atomic.written('q', put(1, { condition: must(etag, 'a put has a tag') }));
    expect(taps.map(({ seen }) => seen)).toEqual([0, 1, 2]);
  });

  it('a lead applies further increments while the votes on earlier ones are outstanding', () => {
    const atomic = new AtomicStory();
    atomic.written('p', put(0));
    const votes = atomic.world.tap({ kind: 'vote' }, 'hold');
    const calls = Array.from({ length: 16 }, (_, i) => atomic.send(i % 2 === 0 ? 'p' : 'q', increment()));
    atomic.world.run(100);
    expect(atomic.holds(atomic.A)).toBe(16);
    expect(calls.filter(({ result }) => result !== undefined)).toEqual([]);
    votes.release();
    expect(new Set(calls.map((call) => nameOf(atomic.result(call))))).toEqual(new Set(['written']));
    expect(atomic.world.logCount('atomic_outbid')).toBe(0);
  });

  it('a key that is rewritten without an Idempotency-Key keeps one receipt per coordinator', () => {
    const atomic = new AtomicStory();
    for (let i = 0; i < 50; i++) atomic.written(i % 2 === 0 ? 'p' : 'q', put(i));
    expect(receiptsAt(atomic, atomic.A)).toBe(2);
  });

  it('the owner that took a key over keeps it when the preferred lead returns, at one redirect per coordinator', () => {
    const atomic = new AtomicStory();
    const { world, A } = atomic;
    atomic.written('p', increment());
    world.crash(A);
    world.run(4_000);
    atomic.written('p', increment());
    world.start(A);
    world.run(4_000);
    atomic.written('p', increment());
    atomic.story.settle();
    const claims = world.logCount('atomic_claimed');
    for (let i = 0; i < 5; i++) atomic.written('q', increment());
    expect(world.logCount('atomic_claimed')).toEqual(claims);
    expect(world.logCount('atomic_redirected')).toBe(1);
    expect(atomic.read('r')).toBe(8);
  });

  it("two coordinators that cannot reach each other's lead both complete their increments", () => {
    const atomic = new AtomicStory();
    const { A, B } = atomic;
    atomic.cutOff({ p: [B], q: [A] });
    const calls = Array.from({ length: 40 }, (_, i) => atomic.send(i % 2 === 0 ? 'p' : 'q', increment()));
    expect(new Set(calls.map((call) => nameOf(atomic.result(call))))).toEqual(new Set(['written']));
    expect(atomic.world.logCount('atomic_outbid')).toBeGreaterThan(0);
    expect(atomic.read('r')).toBe(40);
  });

  it('an owner that ignores proposals and votes delays only the first write', () => {
    const atomic = new AtomicStory();
    const { world, A } = atomic;
    world.tap({ to: A, kind: ['propose', 'vote'] }, 'drop');
    atomic.written('p', increment());
    const proposals = world.tap({ kind: 'propose' }, 'watch');
    const beganMs = world.nowMs;
    expect(atomic.written('p', increment()).counter).toBe(2);
    expect(proposals.seen).toBe(1);
    expect(world.nowMs - beganMs < 100).toBe(true);
  });
});

// @rule 26
it('a cluster founded on backups continues an atomic key whose ballots have a later epoch than its own', () => {
  const atomic = new AtomicStory({
    repair: { everyMs: 5_000, bytesPerSecond: 2 ** 20, scrubRowsPerSecond: 500 },
  });
  const { world } = atomic;
  const areActive = () => world.storage.every((id) => world.memberState(id) === 'active');
  for (const id of [...world.storage, ...world.storage]) {
    world.crash(id);
    world.wipe(id);
    world.run(30_000);
    world.start(id);
    world.run(30_000);
    expect(world.until(areActive, 120_000)).toBeDefined();
  }
  const { revision } = atomic.written('p', increment());
  const oldEpoch = world.newest?.epoch ?? 0;
  atomic.story.settle();
  const backups = new Map(world.storage.map((id) => [id, world.takeBackup(id)]));
  for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
  for (const [id, backup] of backups) world.restore(id, backup);
  world.startAll();
  expect(world.until(areActive, 120_000)).toBeDefined();
  world.run(4_000);
  expect(world.coordinator('p').ring?.topology.epoch).toBeLessThan(oldEpoch);
  expect(atomic.written('p', increment())).toMatchObject({ counter: 2, revision: revision + 1n });
});

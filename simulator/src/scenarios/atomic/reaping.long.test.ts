// A reap round removes the row of a deleted atomic key, and with it the key's ballots and revision. Both must
// still grow when the key is created again.

import { describe, expect, it } from 'vitest';
import { AtomicStory, increment, put } from './atomic-story.ts';

/** The duration of one reap round, including its waits. */
const ROUND_MS = 200_000;
const RECEIPT_MS = 250_000;

function reapingCluster() {
  const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const atomic = new AtomicStory({
    repair,
    receiptMs: RECEIPT_MS,
    skew: () => ({ monoMs: 0, wallMs: 1.8e12 }),
  });
  const { world, story, A, B, C } = atomic;
  const rows = () => [A, B, C].filter((node) => story.row(node, 'rows', atomic.key) !== undefined).length;
  /** Like `world.until`, for conditions that read disks and are too slow to check after every event. */
  const poll = (holds: () => boolean, maxMs: number) => {
    for (let ms = 0; ms < maxMs && !holds(); ms += 1_000) world.run(1_000);
    return holds();
  };
  return { atomic, world, rows, poll };
}

// @rule 8, 30
describe('reap rounds and atomic keys', () => {
  it('a deleted key is reaped only when its receipts have run out, and returns with a higher revision', () => {
    const { atomic, world, rows, poll } = reapingCluster();
    const once = { idempotencyKey: 'once' };
    atomic.written('p', increment(), once);
    const { revision } = atomic.written('p', { kind: 'delete' });
    world.run(RECEIPT_MS - 10_000);
    expect(atomic.written('q', increment(), once).isRepeat).toBe(true);
    expect(poll(() => rows() === 0, 3 * ROUND_MS)).toBe(true);
    expect(atomic.written('q', put('again', { condition: 'absent' })).revision).toBeGreaterThan(revision);
  });

  it('a round keeps the value that won, and not a deletion that lost although it has a later time', () => {
    const { atomic, world, poll } = reapingCluster();
    const { story, key, A, B, C } = atomic;
    atomic.written('p', put('old'));
    world.partition(A, [B, C]);
    atomic.strand('p', { kind: 'delete' }, { aheadMs: 60_000 });
    world.partition('q', A);
    world.run(4_000);
    atomic.written('q', put('won'));
    atomic.cutOff({});
    const siblings = () => [A, B, C].map((node) => story.stateAt(node, 'rows', key)?.siblings.length).join();
    expect(poll(() => siblings() === '2,2,2', 60_000)).toBe(true);
    expect(poll(() => siblings() === '1,1,1', 3 * ROUND_MS)).toBe(true);
    expect(atomic.read('r')).toBe('won');
  });

  it('an owner that kept a deletion with a high round does not undo a key created after the others reaped it', () => {
    const { atomic, world, rows, poll } = reapingCluster();
    const { A, B, C } = atomic;
    // Every restart of the lead costs a round.
    for (let round = 0; round < 5; round++) {
      world.restart(A);
      atomic.cutOff({});
      atomic.written('p', { kind: 'delete' });
    }
    const isMarked = () => atomic.story.stateAt(A, 'rows', atomic.key)?.pruned !== undefined;
    expect(poll(isMarked, 3 * ROUND_MS)).toBe(true);
    const adopted = world.logCount('topology_adopted');
    world.until(() => world.logCount('topology_adopted') >= adopted + 3, 3 * ROUND_MS);
    expect(world.newest?.reaping).toBeDefined();
    const end = world.tap({ kind: 'epochPrepare' }, 'drop');
    world.run(1_000);
    // A claims the key after the round's snapshot, so its row is not reaped.
    atomic.strand('p', put('lost'));
    end.stop();
    world.tap({ from: A, kind: 'rowsResponse' }, 'drop');
    expect(poll(() => rows() === 1, ROUND_MS)).toBe(true);
    atomic.cutOff({ q: [A] });
    atomic.written('q', put('new', { condition: 'absent' }));
    atomic.cutOff({ r: [B] });
    expect(atomic.read('r')).toBe('new');
    expect(atomic.holds(C)).toBe('new');
  });
});

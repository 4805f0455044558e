// What clients of an atomic key can rely on when they race, retry or lack a majority.

import { describe, expect, it } from 'vitest';
import { AtomicStory, increment, nameOf, put } from './atomic-story.ts';

const UNKNOWN = { kind: 'failed', failure: { outcome: 'unknown' } };
const via = (i: number) => ['p', 'q', 'r'][i % 3] ?? 'p';

// @rule 26, 31
describe('concurrent operations on an atomic key', () => {
  it('one of nine simultaneous creates through three coordinators wins, and a get finds its value', () => {
    const atomic = new AtomicStory();
    const calls = Array.from({ length: 9 }, (_, i) => atomic.send(via(i), put(i, { condition: 'absent' })));
    const names = calls.map((call) => nameOf(atomic.result(call)));
    expect(names.toSorted()).toEqual([...Array<string>(8).fill('precondition_failed'), 'written']);
    expect(atomic.read('p')).toBe(names.indexOf('written'));
  });

  it('thirty simultaneous takes from a stock of twenty return each count once and stop at zero', () => {
    const atomic = new AtomicStory();
    atomic.written('p', put(20));
    const calls = Array.from({ length: 30 }, (_, i) => atomic.send(via(i), increment(-1, { min: 0 })));
    const results = calls.map((call) => atomic.result(call));
    const counts = results.flatMap((result) => (result.kind === 'written' ? [result.counter ?? -1] : []));
    expect(counts.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, i) => i));
    expect(results.map(nameOf).filter((name) => name === 'out_of_range')).toHaveLength(10);
  });

  it('a get of a settled atomic key needs no lead and no vote', () => {
    const atomic = new AtomicStory();
    atomic.written('p', put('X'));
    atomic.story.settle();
    const consensus = atomic.world.tap({ kind: ['propose', 'vote'] }, 'watch');
    expect(atomic.read('q')).toBe('X');
    expect(consensus.seen).toBe(0);
  });
});

// @rule 27
describe('an atomic key without a majority of its owners', () => {
  it('requests fail although fallbacks are up, leave no hint, and a write with outcome none never appears', () => {
    const atomic = new AtomicStory({ storage: 5 });
    const { B, C } = atomic;
    atomic.written('p', put('old'));
    atomic.cutOff({ p: [B, C] });
    expect(atomic.read('p')).toBe('quorum_unavailable');
    expect(atomic.run('p', put('new'))).toMatchObject({
      failure: { code: 'quorum_unavailable', outcome: 'none' },
    });
    expect(atomic.story.hints()).toBe(0);
    atomic.cutOff({});
    expect(atomic.read('p')).toBe('old');
  });
});

// @rule 29
describe('retries of a write to an atomic key', () => {
  const once = { idempotencyKey: 'once' };

  it('an increment whose coordinator died counts once, although its retry goes through another lead', () => {
    const atomic = new AtomicStory();
    const { world, A, B } = atomic;
    atomic.written('p', put(10));
    atomic.story.settle();
    world.crashOn('p', { kind: 'voteReply' }, 'beforeCommit');
    atomic.send('p', increment(), once);
    atomic.cutOff({ q: [A] });
    expect(world.isRunning('p')).toBe(false);
    expect(atomic.holds(B)).toBe(11);
    atomic.written('q', increment());
    expect(atomic.written('q', increment(), once)).toMatchObject({ counter: 11, isRepeat: true });
    expect(atomic.read('q')).toBe(12);
  });

  it('a retry is applied if its first attempt lost to another ballot, even where that attempt is stored', () => {
    const atomic = new AtomicStory();
    const { A, C } = atomic;
    atomic.written('p', put(10));
    expect(atomic.strand('p', increment(), once)).toMatchObject(UNKNOWN);
    atomic.cutOff({ q: [A] });
    atomic.written('q', increment(100));
    atomic.cutOff({ p: [atomic.B] });
    expect(atomic.holds(A)).toBe(11);
    expect(atomic.holds(C)).toBe(110);
    expect(atomic.written('p', increment(), once)).toMatchObject({ counter: 111, isRepeat: false });
  });

  it('a coordinator that loses the reply of its lead counts an increment without an Idempotency-Key once', () => {
    const atomic = new AtomicStory();
    const { world, A, B } = atomic;
    atomic.written('p', put(10));
    const lost = world.tap({ from: A, to: 'p', kind: 'proposeReply' }, 'drop');
    const call = atomic.send('p', increment());
    world.until(() => lost.seen > 0, 100);
    atomic.written('q', increment(100));
    world.run(10);
    expect(atomic.holds(B)).toBe(111);
    expect(atomic.result(call)).toMatchObject({ kind: 'written', counter: 11 });
    expect(atomic.read('q')).toBe(111);
  });

  it('a retry after a delete does not create the counter again', () => {
    const atomic = new AtomicStory();
    const { revision } = atomic.written('p', increment(), once);
    atomic.written('p', { kind: 'delete' });
    expect(atomic.written('q', increment(), once)).toMatchObject({ revision, counter: 1, isRepeat: true });
    expect(atomic.read('q')).toBe('absent');
  });

  it('a coordinator whose clock is a day ahead does not make a receipt run out', () => {
    const atomic = new AtomicStory();
    atomic.written('p', increment(), once);
    atomic.written('q', increment(), { aheadMs: 86_400_000 });
    expect(atomic.written('p', increment(), once)).toMatchObject({ counter: 1, isRepeat: true });
  });

  it("a delayed copy of a request is refused after the writer's next one, and so is other content", () => {
    const atomic = new AtomicStory();
    const numbered = (sequence: number) => ({ idempotencyKey: 'writer', sequence });
    atomic.written('p', increment(), numbered(5));
    atomic.written('p', increment(), numbered(6));
    expect(nameOf(atomic.run('q', increment(), numbered(5)))).toBe('sequence_passed');
    expect(nameOf(atomic.run('q', increment(2), numbered(6)))).toBe('idempotency_mismatch');
    expect(atomic.read('q')).toBe(2);
  });

  it('a create that was refused does not succeed later, when its first attempt reaches a lead after a delete', () => {
    const atomic = new AtomicStory();
    const { world, A } = atomic;
    atomic.written('p', put('taken'));
    const late = world.tap({ from: 'p', to: A, kind: 'propose' }, 'hold');
    const refusal = atomic.run('p', put('mine', { condition: 'absent' }), { timeoutMs: 60_000 });
    expect(nameOf(refusal)).toBe('precondition_failed');
    // A takes the key back.
    atomic.cutOff({ q: [atomic.B] });
    atomic.written('q', { kind: 'delete' });
    late.release();
    atomic.story.settle();
    atomic.written('q', { kind: 'delete', condition: 'absent' });
  });
});

// @rule 30
describe('the TTL of an atomic key', () => {
  it('a lock that a fast clock found expired stays gone for a slow clock, and the next has a higher revision', () => {
    const atomic = new AtomicStory();
    const { revision } = atomic.written('p', put('first', { condition: 'absent', ttlSeconds: 10 }));
    atomic.story.settle();
    expect(atomic.read('p')).toBe('first');
    expect(atomic.read('q', { aheadMs: 10_000 })).toBe('absent');
    expect(atomic.read('p')).toBe('absent');
    expect(atomic.written('p', put('second', { condition: 'absent' })).revision).toBeGreaterThan(revision);
  });
});

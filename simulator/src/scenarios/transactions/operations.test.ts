import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { increment, put } from '../atomic/atomic-story.ts';
import { Watcher } from '../watcher.ts';
import { type Commands, outcomeOf, TransactionStory } from './transaction-story.ts';

/** Enough for all steps of a transaction, and well below the time after which others settle it. */
const PROMPT_MS = 100;

// @rule 48
describe('a transaction', () => {
  it('puts, patches and deletes under one ETag and revision, and leaves a checked key as it was', () => {
    const cluster = new TransactionStory();
    const before = cluster.committed('p', { checked: put('same'), count: put(1), old: put('old') });
    const highest = cluster.alone('count').written('q', increment()).revision;
    const { etag, revision, counters } = cluster.committed('q', {
      checked: { kind: 'check', condition: `${before.revision}` },
      fresh: put('new', { condition: 'absent' }),
      count: increment(5),
      old: { kind: 'delete', condition: '*' },
    });
    expect(revision).toBe(highest + 1n);
    expect(counters).toEqual([undefined, undefined, 7, undefined]);
    expect(cluster.read('r', 'checked', 'fresh', 'count', 'old')).toEqual(['same', 'new', 7, 'absent']);
    for (const name of ['fresh', 'count'])
      expect(cluster.alone(name).run('r', undefined)).toMatchObject({ etag, revision });
    expect(cluster.alone('checked').run('r', undefined)).toMatchObject({ etag: before.etag });
  });

  it.each<[string, number, Commands]>([
    ['precondition_failed', 0, { a: put(2, { condition: 'absent' }), b: put(2) }],
    ['precondition_failed', 0, { a: { kind: 'check', condition: '1' }, b: put(2) }],
    [
      'precondition_failed',
      1,
      { a: { kind: 'check', condition: '*' }, c: { kind: 'check', condition: '*' } },
    ],
    ['out_of_range', 2, { b: put(2), c: put(2), a: increment(-2, { min: 0 }) }],
    ['wrong_type', 1, { a: increment(), b: increment() }],
  ])('that is refused with %s at operation %i leaves nothing behind', (code, operation, commands) => {
    const cluster = new TransactionStory();
    cluster.committed('p', { a: put(1), b: put('text') });
    expect(cluster.result(cluster.send('p', commands))).toMatchObject({ failure: { code }, operation });
    cluster.world.run(PROMPT_MS);
    expect(cluster.intents()).toEqual([]);
    expect(cluster.read('q', 'a', 'b', 'c')).toEqual([1, 'text', 'absent']);
  });

  it('of three keys costs the messages of seven atomic writes', () => {
    const cluster = new TransactionStory();
    const tap = cluster.world.tap({ from: 'p' }, 'watch');
    const messagesOf = (request: () => void): number => {
      const { seen } = tap;
      request();
      cluster.world.run(PROMPT_MS);
      return tap.frames.slice(seen).flatMap(({ messages }) => messages.filter((each) => 'key' in each))
        .length;
    };
    const transact = () => cluster.committed('p', { a: put(1), b: put(1), c: put(1) });
    // The first write of a key needs a claim.
    messagesOf(transact);
    expect(messagesOf(() => cluster.alone('a').written('p', put(2)))).toBe(3);
    expect(messagesOf(transact)).toBe(7 * 3);
  });

  it('of 64 increments repeats all their results to a retry', () => {
    const cluster = new TransactionStory();
    const amounts = Array.from({ length: 64 }, (_, i) => Number.MIN_SAFE_INTEGER + i);
    const commands = Object.fromEntries(amounts.map((by, i) => [`k${i}`, increment(by)]));
    const first = cluster.committed('p', commands, { idempotencyKey: 'once' });
    expect(first).toMatchObject({ counters: amounts, isReplay: false });
    expect(cluster.committed('q', commands, { idempotencyKey: 'once' })).toEqual({
      ...first,
      isReplay: true,
    });
  });

  it('writes values that are read in two round trips', () => {
    const cluster = new TransactionStory();
    for (const via of cluster.world.coordinators) {
      const value = via.repeat(128_000);
      cluster.committed(via, { a: put(value), b: put(value), c: put(value) });
      expect(cluster.read('r', 'a', 'b', 'c')).toEqual([value, value, value]);
    }
  });

  it('fails with no effect, and frees its other keys, if one key gets no replies', () => {
    const cluster = new TransactionStory();
    cluster.world.tap(cluster.step('p', 'prepare', 'b'), 'drop');
    const result = cluster.result(cluster.send('p', { a: put(1), b: put(1) }, { timeoutMs: 200 }));
    expect(result).toMatchObject({ failure: { code: 'quorum_unavailable', outcome: 'none' }, operation: 1 });
    cluster.world.run(PROMPT_MS);
    expect(cluster.intents()).toEqual([]);
  });

  it('has an unknown outcome if its commit gets no reply', () => {
    const cluster = new TransactionStory();
    cluster.world.tap(cluster.step('p', 'commit', 'a'), 'drop');
    const result = cluster.result(cluster.send('p', { a: put(1), b: put(1) }, { timeoutMs: 200 }));
    expect(result).toMatchObject({ failure: { code: 'timeout', outcome: 'unknown' } });
  });

  it('gives a value its TTL, and takes an expired value for absent', () => {
    const cluster = new TransactionStory();
    cluster.committed('p', { a: put(1), b: put(1, { ttlSeconds: 1 }) });
    const create = { a: increment(), b: put(2, { condition: 'absent' }) };
    expect(outcomeOf(cluster.result(cluster.send('q', create)))).toBe('precondition_failed');
    cluster.world.run(1_000);
    cluster.committed('q', create);
    expect(cluster.read('r', 'a', 'b')).toEqual([2, 2]);
  });

  it('counts as one request for each key, and is refused beyond the limit with nothing applied', () => {
    const cluster = new TransactionStory({ requestsMax: 7 });
    const commands = { a: increment(), b: increment(), c: increment() };
    for (const count of [2, 4]) {
      const calls = Array.from({ length: 3 }, () => cluster.send('p', commands));
      expect(calls.map((call) => cluster.result(call))).toMatchObject([
        { kind: 'committed' },
        { kind: 'committed' },
        { failure: { code: 'overloaded', outcome: 'none' } },
      ]);
      cluster.world.run(PROMPT_MS);
      expect(cluster.read('q', 'a', 'b', 'c')).toEqual([count, count, count]);
    }
  });
});

// @rule 50
describe('while a transaction holds a key', () => {
  function holding(commands: Commands) {
    const cluster = new TransactionStory();
    cluster.alone('b').written('q', put(1));
    const commit = cluster.world.tap(cluster.step('p', 'commit', 'a'), 'hold');
    cluster.send('p', { a: put(0), ...commands });
    cluster.reach(commit);
    return { cluster, commit };
  }

  it('writes of the key wait, and then each counts once', () => {
    const { cluster, commit } = holding({ b: put(10) });
    const calls = ['p', 'q', 'q'].map((via) => cluster.alone('b').send(via, increment()));
    cluster.world.run(PROMPT_MS);
    expect(calls.filter(({ result }) => result !== undefined)).toEqual([]);
    commit.release();
    cluster.world.run(PROMPT_MS);
    expect(cluster.alone('b').read('r')).toBe(13);
  });

  it('requests that run out of time are refused as contended, and never applied', () => {
    const { cluster, commit } = holding({ b: put(10) });
    const refusal = { failure: { code: 'overloaded', isContended: true, outcome: 'none' } };
    const brief = { timeoutMs: PROMPT_MS };
    expect(cluster.alone('b').run('q', increment(), brief)).toMatchObject(refusal);
    for (const via of ['p', 'q'])
      expect(cluster.result(cluster.send(via, { c: put(1), b: increment() }, brief))).toMatchObject(refusal);
    commit.release();
    cluster.world.run(1_000);
    expect(cluster.read('r', 'b', 'c')).toEqual([10, 'absent']);
  });

  it('a waiting write that has given up keeps later transactions from the key only for a moment', () => {
    const { cluster, commit } = holding({ b: put(10) });
    cluster.alone('b').run('q', increment(), { timeoutMs: PROMPT_MS });
    commit.release();
    expect(cluster.committed('r', { b: increment() }, { timeoutMs: 500 }).counters).toEqual([11]);
  });

  it('a watch shows the old value, and after the commit one change', () => {
    const { cluster, commit } = holding({ b: { kind: 'delete' } });
    const watcher = new Watcher(cluster.story, { key: cluster.key('b'), isPrefix: false }).connect('q');
    must(
      cluster.world.until(() => watcher.isCurrent, 400),
      'the watch catches up',
    );
    expect([...watcher.copy.values()]).toMatchObject([{ kind: 'found' }]);
    commit.release();
    cluster.world.run(1_000);
    expect([...watcher.copy.values()]).toMatchObject([{ kind: 'absent' }]);
    expect(watcher.changes).toBe(2);
  });
});

// A client repeats a transaction through q, because p has not responded. The key `a` is the primary.

import { describe, expect, it } from 'vitest';
import { increment, put } from '../atomic/atomic-story.ts';
import { outcomeOf, TransactionStory } from './transaction-story.ts';

const FIRST = { idempotencyKey: 'once', timeoutMs: 30_000 };
const RETRY = { ...FIRST, isRetry: true };

// @rule 53
describe('a repeated transaction', () => {
  it('a retry counts once and gets the first response, although the keys have changed since', () => {
    const cluster = new TransactionStory();
    const commands = { a: increment(1), b: increment(2) };
    const first = cluster.committed('p', commands, FIRST);
    cluster.committed('r', commands);
    expect(cluster.committed('q', commands, RETRY)).toEqual({ ...first, isReplay: true });
    expect(cluster.read('r', 'a', 'b')).toEqual([2, 4]);
  });

  it('a retry is not refused because of what its own first try has written', () => {
    const cluster = new TransactionStory();
    const commands = { a: increment(), b: put('ada', { condition: 'absent' }) };
    const held = cluster.world.tap(cluster.step('q', 'prepare', 'b'), 'hold');
    const retry = cluster.send('q', commands, RETRY);
    cluster.reach(held);
    const first = cluster.committed('p', commands, FIRST);
    cluster.world.run(20);
    held.release();
    expect(cluster.result(retry)).toEqual({ ...first, isReplay: true });
  });

  it('a first try that arrives after the refusal of its retry is refused too', () => {
    const cluster = new TransactionStory();
    const commands = { a: increment(), b: put('ada', { condition: '*' }) };
    expect(outcomeOf(cluster.result(cluster.send('q', commands, RETRY)))).toBe('precondition_failed');
    cluster.alone('b').written('r', put('bob'));
    expect(cluster.result(cluster.send('p', commands, FIRST))).toMatchObject({
      failure: { code: 'precondition_failed' },
      operation: 1,
    });
    expect(cluster.read('r', 'a', 'b')).toEqual(['absent', 'bob']);
  });
});

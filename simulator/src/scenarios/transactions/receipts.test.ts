// Receipts fill a key, and afterwards only transactions use it.

import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { describe, expect, it } from 'vitest';
import { put } from '../atomic/atomic-story.ts';
import { outcomeOf, TransactionStory } from './transaction-story.ts';

const receiptMs = 30_000;

// @rule 53
describe('a key that is full of receipts', () => {
  it('a large value can be checked again once the receipts beside it have ended', () => {
    const cluster = new TransactionStory({ receiptMs });
    const alone = cluster.alone('large');
    const large = put('x'.repeat(VALUE_BYTES_MAX - 2));
    // With these, the largest value leaves less room than an intent needs.
    for (let i = 0; i < 105; i++) alone.written('p', put(i), { idempotencyKey: `writer-${i}` });
    alone.written('p', large);
    const run = () =>
      outcomeOf(cluster.result(cluster.send('p', { a: put(1), large: { kind: 'check', condition: '*' } })));
    expect(run()).toBe('value_too_large');
    cluster.world.run(receiptMs);
    expect(run()).toBe('committed');
  });
});

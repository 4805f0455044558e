// A conditional put, or a delete without a context, reads before it writes (rule 17). These scenarios show
// what its retry must do when that read finds the first attempt or another client's write.

import { ContextTokens } from '@circlet/coordinator/service/context-token.ts';
import { BATCH_SIBLINGS_BYTES_MAX } from '@circlet/coordinator/service/limits.ts';
import { represent } from '@circlet/coordinator/service/representation.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

// @rule 17
describe('a retried conditional write that reads its own first attempt', () => {
  // If the retry were led with the context of its read, it would cover its own first dot, and the write would
  // die where the two attempts meet.
  it('a retried conditional put does not supersede its own first attempt', () => {
    const story = new Story({ seed: 1, storage: 4 });
    const { world, A, C } = story;
    const context = story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    const options = { idempotencyKey: 'i', context, condition: { kind: 'matches' as const, etags: ['*'] } };
    // The first coordinator crashes right after the lead commits.
    const led = world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'watch');
    story.put('p', 'X', options);
    world.until(() => led.seen > 0, 1_000);
    world.crash('p');
    expect(story.holds(A)).toEqual(['X']);
    // The client retries through q. C hangs, and A replies to the read and then crashes.
    world.freeze(C);
    const found = world.tap({ from: A, to: 'q', kind: 'readReply' }, 'watch');
    const call = story.put('q', 'X', options);
    world.until(() => found.seen > 0, 1_000);
    world.crash(A);
    story.written(call);
    story.settle(3_000);
    world.thaw(C);
    world.restart(A);
    world.restart('p');
    world.run(5_000);
    story.untilDrained();
    expect(story.found(story.get('q', { r: 3, sloppy: false })).values).toEqual(['X']);
  });
});

// @rule 17
describe('conditional puts that are retried across a partition', () => {
  it('two If-Match puts with contexts both survive when each is retried on the other side of a partition', () => {
    const story = new Story({ seed: 2, storage: 6 });
    const { world, A, B, C, D, E } = story;
    const other = must(
      world.storage.find((node) => ![A, B, C, D, E].includes(node)),
      'a sixth pod',
    );
    const context = story.written(story.put('p', 'V', { w: 3 }));
    world.partition(['p', A, D, other], ['q', B, C, E]);
    world.run(3_000);
    const condition = { kind: 'matches' as const, etags: ['*'] };
    const attempts = [
      ['p', 'X'],
      ['q', 'Y'],
      ['q', 'X'],
      ['p', 'Y'],
    ] as const;
    // Without a context each attempt would replace what it read, including the other put. The API therefore
    // requires one.
    for (const [via, value] of attempts)
      story.written(story.put(via, value, { idempotencyKey: value, condition, context }));
    world.heal();
    world.run(5_000);
    story.untilDrained();
    expect(story.found(story.get('p', { r: 3, sloppy: false })).values).toEqual(['X', 'Y']);
  });
});

// @rule 17
describe('a DELETE without a context', () => {
  it('a DELETE that finds the tombstone of a failed attempt writes its own, so that W copies exist', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, A, B, C } = story;
    const context = story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    const lost = world.tap({ to: [B, C], kind: 'merge' }, 'drop');
    expect(story.failed(story.remove('p', { context, timeoutMs: 1_000 }))).toMatchObject({
      outcome: 'unknown',
    });
    lost.stop();
    story.written(story.remove('q', { sloppy: false, w: 2, r: 2 }));
    // A, which has the only copy of the first tombstone, never returns. The coordinator crashes before any
    // read repair.
    world.crash('q');
    world.crash(A);
    world.run(3_000);
    expect(story.found(story.get('p', { sloppy: false })).values).toEqual([]);
  });
});

// @rule 17
describe('a response that omits siblings', () => {
  it('a response that omits siblings has no ETag, because a put with If-Match would replace values that were never shown', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const values = ['a', 'b', 'c', 'd'];
    for (const name of values) {
      const value = new Uint8Array(400 * 1024).fill(32);
      new TextEncoder().encodeInto(name, value);
      story.written(story.put('p', value, { w: 3 }));
    }
    const response = story.response(story.get('p'));
    if (response.kind !== 'read') throw new Error('not read');
    const key = sipKey(new Uint8Array(16).fill(9));
    const tokens = new ContextTokens({ clusterId: 'sim', contextKeys: new Map([['k', key]]), signWith: 'k' });
    const presenter = { tokens, etagKey: story.world.clusterKey };
    // Build the response as for a get in a batch.
    const shown = represent(presenter, story.key, response.read, BATCH_SIBLINGS_BYTES_MAX);
    expect(shown.omitted).toBeGreaterThan(0);
    expect(shown.etag).toBeUndefined();
  });
});

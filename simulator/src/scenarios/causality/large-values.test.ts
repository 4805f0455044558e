// A coordinator has a memory budget for requests in flight, and learns from replies which rows are large.
// These scenarios show that it rejects only the requests that exceed the budget, and that a wrong size
// estimate never breaks a request.

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const KIB = 1024;
const value = (letter: string, kib: number) => new Uint8Array(kib * KIB).fill(letter.charCodeAt(0));

function outcomes(story: Story, calls: readonly Parameters<Story['response']>[0][]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const response of calls.map((call) => story.response(call))) {
    const name = response.kind === 'failed' ? response.failure.code : response.kind;
    counts[name] = (counts[name] ?? 0) + 1;
  }
  return counts;
}

const times = <T>(count: number, make: (n: number) => T) => Array.from({ length: count }, (_, n) => make(n));

describe('large values', () => {
  it('reads of a large value beyond the memory budget are rejected, while small requests succeed', () => {
    const story = new Story({ seed: 1, storage: 3, bytesMax: 2_100 * KIB });
    const small = keyNamed('small');
    story.written(story.put('q', value('a', 500), { w: 3 }));
    story.written(story.put('q', 'small', { key: small, w: 3 }));
    // In the first round the coordinator learns the size from the replicas. In the second it knows the size
    // already.
    for (let round = 0; round < 2; round++) {
      const large = times(100, () => story.get('p'));
      const others = times(100, () => story.get('p', { key: small }));
      const puts = times(100, (n) => story.put('p', 'v', { key: keyNamed(`${round} ${n}`) }));
      // Four fit at a time. Those that wait for their turn may find room again.
      const { read = 0, overloaded } = outcomes(story, large);
      expect(read).toSatisfy((count: number) => count >= 4 && count < 50);
      expect(overloaded).toBe(100 - read);
      expect(outcomes(story, [...others, ...puts])).toEqual({ read: 100, written: 100 });
      story.settle();
    }
  });

  it('large writes beyond the memory budget are rejected, and a rejected write is never stored', () => {
    const story = new Story({ seed: 1, storage: 3, bytesMax: 2_100 * KIB });
    // Each write holds its value until its last owner has replied.
    story.world.tap({ from: story.C, kind: 'mergeReply' }, { delayMs: 300 });
    const keys = times(30, (n) => keyNamed(`${n}`));
    const puts = keys.map((key) => story.put('p', value('a', 500), { key }));
    expect(Object.keys(outcomes(story, puts))).toEqual(['written', 'overloaded']);
    story.settle();
    const isStored = keys.map((key) => story.row(story.A, 'rows', key) !== undefined);
    expect(isStored).toEqual(puts.map((put) => story.response(put).kind === 'written'));
  });

  it('small writes to a large row count as large until the coordinator finds the row small again', () => {
    const story = new Story({ seed: 1, storage: 3, bytesMax: 3_100 * KIB });
    for (const letter of 'ab') story.written(story.put('q', value(letter, 500), { w: 3 }));
    const crowd = () =>
      outcomes(
        story,
        times(20, (n) => story.put('p', `${n}`, { w: 3 })),
      );
    story.written(story.put('p', 'first', { w: 3 }));
    expect(crowd()).toEqual({ written: 3, overloaded: 17 });
    story.written(story.put('q', 'small', { context: story.found(story.get('q', { r: 3 })).context, w: 3 }));
    story.written(story.put('p', 'next', { w: 3 }));
    expect(crowd()).toEqual({ written: 20 });
  });

  it('a row is read completely after it has outgrown the size that the coordinator remembers', () => {
    const story = new Story({ seed: 1, storage: 3 });
    story.written(story.put('q', value('a', 20), { w: 3 }));
    expect(story.found(story.get('p')).values).toHaveLength(1);
    for (const letter of 'bcd') story.written(story.put('q', value(letter, 500), { w: 3 }));
    expect(story.found(story.get('p')).values).toHaveLength(4);
  });

  it('a key counts as small again once a read finds its large value replaced by a small one', () => {
    const story = new Story({ seed: 1, storage: 3, bytesMax: 1_024 * KIB });
    story.written(story.put('q', value('a', 500), { w: 3 }));
    const { context } = story.found(story.get('p'));
    story.written(story.put('q', 'small', { context, w: 3 }));
    story.found(story.get('p'));
    expect(
      outcomes(
        story,
        times(100, () => story.get('p')),
      ),
    ).toEqual({ read: 100 });
  });

  it('a listing of large values is complete, and each reply loads only a few megabytes', () => {
    const story = new Story({ seed: 1, storage: 3 });
    for (let n = 0; n < 20; n++)
      story.written(story.put('q', value('a', 500), { key: keyNamed(`${n}`), w: 3 }));
    const replies = story.world.tap({ to: 'p', kind: 'listReply' }, { delayMs: 0 });
    expect(story.list('p').names).toHaveLength(20);
    expect(replies.seen).toBeGreaterThanOrEqual(3);
  });

  it("a read repairs a replica whose large stale row is reported after the client's response", () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, C } = story;
    const context = story.written(story.put('q', value('a', 500), { w: 3 }));
    world.partition([C], [...story.owners.filter((name) => name !== C), 'q']);
    story.written(story.put('q', 'small', { context }));
    world.tap({ from: C, to: 'p', kind: 'oversize' }, { delayMs: 100 });
    expect(story.found(story.get('p')).values).toEqual(['small']);
    expect(story.holds(C)).not.toEqual(['small']);
    story.settle(500);
    expect(story.holds(C)).toEqual(['small']);
  });
});

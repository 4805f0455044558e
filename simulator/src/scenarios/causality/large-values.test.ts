import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const KIB = 1024;
const value = (letter: string, kib: number) => new Uint8Array(kib * KIB).fill(letter.charCodeAt(0));

function outcomes(story: Story, calls: readonly Parameters<Story['response']>[0][]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const answer of calls.map((call) => story.response(call))) {
    const name = answer.kind === 'failed' ? answer.failure.code : answer.kind;
    counts[name] = (counts[name] ?? 0) + 1;
  }
  return counts;
}

const times = <T>(count: number, make: (n: number) => T) => Array.from({ length: count }, (_, n) => make(n));

describe('large values', () => {
  it('are read as far as the budget goes, the others are refused, and small requests are served beside them', () => {
    const story = new Story({ seed: 1, storage: 3, bytesMax: 2_100 * KIB });
    const small = keyNamed('small');
    story.written(story.put('q', value('a', 500), { w: 3 }));
    story.written(story.put('q', 'small', { key: small, w: 3 }));
    // The first round finds the size out from the replicas, the second knows it.
    for (let round = 0; round < 2; round++) {
      const large = times(100, () => story.get('p'));
      const others = times(100, () => story.get('p', { key: small }));
      const puts = times(100, (n) => story.put('p', 'v', { key: keyNamed(`${round} ${n}`) }));
      expect(outcomes(story, large)).toEqual({ read: 4, overloaded: 96 });
      expect(outcomes(story, [...others, ...puts])).toEqual({ read: 100, written: 100 });
      story.settle();
    }
  });

  it('are written in turns within the budget, and a write that is refused never appears', () => {
    const story = new Story({ seed: 1, storage: 3, bytesMax: 10_100 * KIB });
    const keys = times(30, (n) => keyNamed(`${n}`));
    const puts = keys.map((key) => story.put('p', value('a', 500), { key }));
    expect(outcomes(story, puts)).toEqual({ written: 20, overloaded: 10 });
    story.settle();
    const isStored = keys.map((key) => story.row(story.A, 'rows', key) !== undefined);
    expect(isStored).toEqual(puts.map((put) => story.response(put).kind === 'written'));
  });

  it('make small writes of their key count as large, until the row is found small again', () => {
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

  it('are read after they have grown beyond the size that the coordinator remembers', () => {
    const story = new Story({ seed: 1, storage: 3 });
    story.written(story.put('q', value('a', 20), { w: 3 }));
    expect(story.found(story.get('p')).values).toHaveLength(1);
    for (const letter of 'bcd') story.written(story.put('q', value(letter, 500), { w: 3 }));
    expect(story.found(story.get('p')).values).toHaveLength(4);
  });

  it('count as small again once a read has found them replaced by a small one', () => {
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

  it('are listed completely, in stretches that load a few megabytes each', () => {
    const story = new Story({ seed: 1, storage: 3 });
    for (let n = 0; n < 20; n++)
      story.written(story.put('q', value('a', 500), { key: keyNamed(`${n}`), w: 3 }));
    const stretches = story.world.tap({ to: 'p', kind: 'listReply' }, { delayMs: 0 });
    expect(story.list('p').names).toHaveLength(20);
    expect(stretches.seen).toBeGreaterThanOrEqual(3);
  });

  it('are repaired by a read that was answered before the one replica with a large row replied', () => {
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

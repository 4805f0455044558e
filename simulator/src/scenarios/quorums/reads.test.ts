// The read path: what a coordinator and real replicas do together. The decisions of a single read are tested
// in coordinator/src/core/read.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

describe('read repair', () => {
  it('read repair reconciles three owners that each hold a different write', () => {
    const story = new Story({ seed: 3, storage: 3 });
    const { world, A, B, C } = story;
    for (const [value, alone] of [
      ['1', A],
      ['2', B],
      ['3', C],
    ] as const) {
      world.partition(
        alone,
        [A, B, C].filter((other) => other !== alone),
      );
      world.partition(
        'p',
        [A, B, C].filter((other) => other !== alone),
      );
      world.run(4_000);
      story.written(story.put('p', value, { w: 1, timeoutMs: 500 }));
      world.heal();
      world.run(4_000);
    }
    expect(story.holds(A)).toEqual(['1']);
    expect(story.holds(B)).toEqual(['2']);
    expect(story.holds(C)).toEqual(['3']);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['1', '2', '3']);
    story.settle();
    expect(story.ownersAgree()).toBe(true);
    expect(story.holds(A)).toEqual(['1', '2', '3']);
  });
});

describe('reads of a busy coordinator', () => {
  /** Returns three nodes that all hold X, and a coordinator `q` that knows their latencies. */
  function busy(seed: number): Story {
    const story = new Story({ seed, storage: 3 });
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    for (let i = 0; i < 60; i++) story.found(story.get('q'));
    return story;
  }

  /** Starts a read every 2 ms, and returns how long each took. All must find X. */
  function readSteadily(story: Story, count: number): readonly number[] {
    const reads = Array.from({ length: count }, () => {
      story.world.run(2);
      return story.get('q', { r: 2 });
    });
    for (const read of reads) expect(story.found(read).values).toEqual(['X']);
    return reads.map(({ tookMs }) => tookMs ?? Number.POSITIVE_INFINITY);
  }

  it('steady reads query little more than R owners each, and load the owners evenly', () => {
    const story = busy(50);
    const taps = story.owners.map((to) => story.world.tap({ to, kind: 'read' }, 'watch'));
    readSteadily(story, 300);
    for (const { seen } of taps) expect(Math.abs(seen - 210)).toBeLessThan(30);
  });

  for (const slot of [0, 1, 2]) {
    it.each([
      ['crashes', (story: Story, node: string) => story.world.crash(node)],
      ['freezes', (story: Story, node: string) => story.world.freeze(node)],
      ['replies 300 ms late', (story: Story, from: string) => story.world.tap({ from }, { delayMs: 300 })],
    ])(`steady reads stay fast when the owner in slot ${slot} %s`, (_, fault) => {
      const story = busy(51 + slot);
      fault(story, story.owners[slot] ?? '');
      const tookMs = readSteadily(story, 400);
      expect(Math.max(...tookMs)).toBeLessThan(50);
      expect(story.world.logCount('read_widened')).toBeLessThan(40);
    });
  }

  it('read repair reaches a stale owner that reads avoid because it is slow', () => {
    const story = busy(55);
    const { world, C } = story;
    world.tap({ from: C, kind: 'readReply' }, { delayMs: 50 });
    readSteadily(story, 100);
    const key = story.anotherKey();
    const copies = world.tap({ to: C, kind: 'merge' }, 'drop');
    story.written(story.put('p', 'Y', { key }));
    readSteadily(story, 10);
    copies.stop();
    expect(story.holds(C, key)).toEqual([]);
    const untilMs = world.nowMs + 300;
    while (world.nowMs < untilMs) story.found(story.get('q', { key }));
    expect(story.holds(C, key)).toEqual(['Y']);
  });
});

describe('a row that fails its checksum (invariant 14)', () => {
  it('a corrupt row on one owner changes no value that a client sees, and does not spread', () => {
    const story = new Story({ seed: 23 });
    const { world, A } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    for (const via of ['p', 'q', 'p']) {
      story.corrupt(A);
      expect(story.found(story.get(via)).values).toEqual(['X']);
      story.settle();
    }
    for (const owner of story.owners) expect(story.holds(owner)).toEqual(['X']);
    expect(world.logCount('event_dropped')).toBe(0);
  });
});

describe('session reads', () => {
  it('a session read accepts a state in which its write is superseded', () => {
    const story = new Story({ seed: 32 });
    const context = story.written(story.put('p', 'X'));
    story.written(story.remove('q', { context }));
    expect(story.found(story.get('p', { context })).values).toEqual([]);
  });
});

describe('returnvalue=1', () => {
  it("a put with returnvalue=1 responds with the key's state after the write", () => {
    const story = new Story({ seed: 40 });
    story.written(story.put('p', 'X'));
    const response = story.response(story.put('q', 'Y', { returnValue: true }));
    expect(response.kind === 'read' && response.read.state.siblings).toHaveLength(2);
  });
});

// The read path: read repair, digests and hedges, corrupt rows, and session reads, which send a context and
// must return a state at least that new.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/**
 * Writes X to all owners, then replaces it with Y while one owner is partitioned. Three nodes leave no
 * fallback to hold a hint.
 */
function oneBehind(seed: number, behind: (story: Story) => string): Story {
  const story = new Story({ seed, storage: 3 });
  const { world } = story;
  const context = story.written(story.put('p', 'X', { w: 3 }));
  world.isolate(behind(story));
  story.written(story.put('p', 'Y', { context }));
  world.heal();
  world.run(4_000);
  expect(story.holds(behind(story))).toEqual(['X']);
  return story;
}

describe('read repair', () => {
  for (const [name, behind] of [
    ['the first owner', (story: Story) => story.A],
    ['the last owner', (story: Story) => story.C],
  ] as const) {
    it(`read repair updates ${name} when it is stale, although the quorum did not need it`, () => {
      const story = oneBehind(1, behind);
      expect(story.found(story.get('p')).values).toEqual(['Y']);
      story.settle();
      expect(story.holds(behind(story))).toEqual(['Y']);
      expect(story.ownersAgree()).toBe(true);
    });

    it(`read repair updates ${name} when its stale reply arrives after the client's response`, () => {
      const story = oneBehind(2, behind);
      const late = story.world.tap({ from: behind(story), to: 'p', kind: 'readReply' }, { delayMs: 300 });
      const read = story.get('p');
      expect(story.found(read).values).toEqual(['Y']);
      expect(read.tookMs).toBeLessThan(100);
      story.settle();
      expect(late.seen).toBeGreaterThan(0);
      expect(story.holds(behind(story))).toEqual(['Y']);
    });
  }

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
    expect([story.holds(A), story.holds(B), story.holds(C)]).toEqual([['1'], ['2'], ['3']]);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['1', '2', '3']);
    story.settle();
    expect(story.ownersAgree()).toBe(true);
    expect(story.holds(A)).toEqual(['1', '2', '3']);
  });

  it('a read sends no repair when all owners agree', () => {
    const story = new Story({ seed: 4 });
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    const merges = story.world.tap({ kind: 'merge' }, 'watch');
    const reads = story.world.tap({ kind: 'read' }, 'watch');
    story.found(story.get('q', { r: 3 }));
    story.settle();
    expect(merges.seen).toBe(0);
    expect(reads.seen).toBe(3);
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

describe('digests and hedges', () => {
  it('a read fetches the state of a replica whose digest matches no state received so far', () => {
    const story = new Story({ seed: 10, storage: 3 });
    const { world, A, B, C } = story;
    world.isolate(A);
    story.written(story.put('p', 'X'));
    world.heal();
    world.run(4_000);
    world.isolate(C);
    world.run(4_000);
    story.written(story.put('p', 'Y', { w: 1, timeoutMs: 500 }));
    world.heal();
    world.run(4_000);
    expect([story.holds(B), story.holds(C)]).toContainEqual(['X']);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['X', 'Y']);
  });

  it('a read requests the state from another owner when the chosen one hangs', () => {
    const story = new Story({ seed: 11 });
    const { world } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    for (let i = 0; i < 30; i++) story.found(story.get('q'));
    const states = world.tap(
      { kind: 'read', where: (m) => m.kind === 'read' && m.want === 'state' },
      'watch',
    );
    story.found(story.get('q'));
    const chosen = states.frames[0]?.to ?? '';
    world.freeze(chosen);
    const read = story.get('q');
    expect(story.found(read).values).toEqual(['X']);
    expect(read.tookMs).toBeLessThan(50);
    expect(world.logCount('read_hedged')).toBe(1);
  });

  it('reads still succeed when the hedge budget is used up', () => {
    const story = new Story({ seed: 12 });
    const { world, A } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    world.tap({ from: A, to: 'q', kind: 'readReply' }, 'drop');
    const reads = Array.from({ length: 60 }, () => story.get('q'));
    for (const read of reads) {
      expect(story.found(read).values).toEqual(['X']);
      expect(read.tookMs).toBeLessThan(2_000);
    }
    expect(world.logCount('read_hedged')).toBeLessThan(30);
  });
});

describe('a row that fails its checksum (invariant 14)', () => {
  // @rule 7
  it('a corrupt row does not count towards R until a read has repaired it', () => {
    const story = new Story({ seed: 20 });
    const { world, A } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    story.corrupt(A);
    expect(story.failed(story.get('p', { r: 3, sloppy: false }))).toMatchObject({
      need: 3,
      got: 2,
      from: 'owners',
    });
    story.untilRepairable();
    story.found(story.get('p'));
    story.settle();
    expect(story.isSuspect(A)).toBe(false);
    expect(story.found(story.get('p', { r: 3, sloppy: false })).values).toEqual(['X']);
    expect(story.ownersAgree()).toBe(true);
    expect(world.alarms.map(({ notice }) => notice.event)).toContain('row_suspect');
  });

  it('a corrupt row does not count as "not found": with a second owner down, a read returns the third owner\'s value', () => {
    const story = new Story({ seed: 21, storage: 3 });
    const { world, A, B } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    story.corrupt(A);
    world.crash(B);
    world.run(3_000);
    expect(story.found(story.get('p')).values).toEqual(['X']);
    expect(story.failed(story.get('p', { r: 2 }))).toMatchObject({ need: 2, got: 1 });
  });

  it('a corrupt row stays suspect until a read has reached every other owner, even if it is written meanwhile', () => {
    const story = new Story({ seed: 22, storage: 3 });
    const { world, A, C } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    story.corrupt(A);
    world.crash(C);
    world.run(3_000);
    story.written(story.put('p', 'Y'));
    story.found(story.get('p'));
    story.settle();
    story.untilRepairable();
    story.found(story.get('p'));
    story.settle();
    expect(story.isSuspect(A)).toBe(true);
    world.restart(C);
    world.run(3_000);
    story.found(story.get('p'));
    story.settle();
    expect(story.isSuspect(A)).toBe(false);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['X', 'Y']);
  });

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
  it('a session read finds a write that only one owner has', () => {
    const story = new Story({ seed: 30, storage: 3 });
    const { world, A, B, C } = story;
    const copies = world.tap({ kind: 'merge' }, 'drop');
    const context = story.written(story.put('p', 'X', { w: 1, timeoutMs: 100 }));
    world.run(100);
    copies.stop();
    expect([story.holds(A), story.holds(B), story.holds(C)]).toEqual([['X'], [], []]);
    expect(story.found(story.get('q', { context, r: 1 })).values).toEqual(['X']);
  });

  it('a session read fails with stale_replicas, not "not found", while the only owner with the write is down', () => {
    const story = new Story({ seed: 31, storage: 3 });
    const { world, A } = story;
    const copies = world.tap({ kind: 'merge' }, 'drop');
    const context = story.written(story.put('p', 'X', { w: 1, timeoutMs: 100 }));
    world.run(100);
    copies.stop();
    world.crash(A);
    world.run(3_000);
    expect(story.failed(story.get('q', { context }))).toEqual({ code: 'stale_replicas' });
    expect(story.found(story.get('q')).values).toEqual([]);
    world.restart(A);
    world.run(3_000);
    expect(story.found(story.get('q', { context })).values).toEqual(['X']);
  });

  it('a session read fails rather than return an older value', () => {
    const story = new Story({ seed: 33, storage: 3 });
    const { world, A, B, C } = story;
    const first = story.written(story.put('p', 'X', { w: 3 }));
    world.isolate(C);
    const context = story.written(story.put('p', 'Y', { context: first }));
    for (const owner of [A, B]) world.crash(owner);
    world.heal();
    world.run(3_000);
    expect(story.found(story.get('q')).values).toEqual(['X']);
    expect(story.failed(story.get('q', { context }))).toMatchObject({ code: 'quorum_unavailable' });
  });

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

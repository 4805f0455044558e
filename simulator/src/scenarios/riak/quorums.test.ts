// Cases from Riak and Cassandra about quorums and timeouts: PR and PW, overlapping quorums, monotonic reads,
// and the use of a request's whole timeout.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

const strict = { sloppy: false };

describe('PR and PW', () => {
  // pr_pw: failure detection has not noticed the fault yet.
  it('a fallback does not count towards PR when an owner hangs during the read', () => {
    const story = new Story({ seed: 1 });
    const { world, C } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    world.freeze(C);
    const read = story.get('p', { r: 2, pr: 3, timeoutMs: 800 });
    expect(story.failed(read)).toMatchObject({ need: 3, got: 2, from: 'owners' });
    expect(read.tookMs).toBeLessThan(900);
    expect(story.found(story.get('q', { r: 2, pr: 2 })).values).toEqual(['X']);
  });

  // pr_pw: the owners are up, but their backends cannot store anything.
  it('owners with full disks count towards PR but not towards PW', () => {
    const story = new Story({ seed: 2 });
    const { world, B, C, D, E } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    const disks: readonly { readOnly: boolean }[] = [world.store(B), world.store(C)];
    for (const disk of disks) disk.readOnly = true;
    const pw = { w: 2, pw: 2 };
    // The first write discovers that the disks are full. The second is rejected without being sent.
    expect(story.failed(story.put('p', 'Y', pw))).toMatchObject({ need: 2, got: 1, from: 'owners' });
    world.run(2_000);
    const leads = world.tap({ kind: 'lead' }, 'watch');
    expect(story.failed(story.put('p', 'Z', pw))).toMatchObject({ need: 2, got: 1, outcome: 'none' });
    expect(leads.seen).toBe(0);
    story.written(story.put('p', 'V', { w: 3, pw: 1 }));
    expect([story.holds(D), story.holds(E)].flat()).toContain('V');
    expect(story.found(story.get('p', { r: 3, pr: 3 })).values).toEqual(['V', 'X', 'Y']);
    for (const disk of disks) disk.readOnly = false;
    world.run(3_000);
    story.untilDrained();
    expect(story.holds(B)).toEqual(['V', 'X', 'Y']);
  });

  // node_confirms_vs_pw, verify_put_opt_node_confirms: PW counts owners, and W counts distinct nodes.
  it('with two owners dead PW=2 fails, while W succeeds as long as enough distinct nodes are up', () => {
    const story = new Story({ seed: 3 });
    const { world, B, C, E } = story;
    for (const node of [B, C]) world.crash(node);
    world.run(3_000);
    expect(story.failed(story.put('p', '1', { pw: 2 }))).toMatchObject({ need: 2, got: 1, outcome: 'none' });
    story.written(story.put('p', '2', { w: 3 }));
    world.crash(E);
    world.run(3_000);
    expect(story.failed(story.put('p', '3', { w: 3 }))).toMatchObject({
      code: 'quorum_unavailable',
      need: 3,
      got: 2,
      from: 'any',
      outcome: 'none',
    });
    story.written(story.put('p', '4', { w: 2 }));
    expect(story.failed(story.get('p', { r: 3 }))).toMatchObject({ need: 3, got: 2, from: 'any' });
    for (const node of [B, C, E]) world.restart(node);
    world.run(3_000);
    story.untilDrained();
    expect(story.found(story.get('q', { r: 3, pr: 3 })).values).toEqual(['2', '4']);
  });
});

describe('overlapping quorums (R + W > N)', () => {
  // Cassandra consistency_test: only W owners have the write, and the read overlaps them as little as
  // possible.
  for (const [w, r] of [
    [1, 3],
    [2, 2],
    [2, 3],
    [3, 1],
    [3, 2],
  ] as const) {
    it(`a strict read returns the last write whichever owners missed it, with W=${w} and R=${r}`, () => {
      for (let first = 0; first < 3; first++) {
        const story = new Story({ seed: 10 + first, storage: 3 });
        const { world, owners } = story;
        const rotated = owners.map((_, i) => owners[(i + first) % 3] ?? '');
        const context = story.written(story.put('p', 'old', { w: 3 }));
        // The read goes to the owners that miss the write and to as few others as R needs, right after the
        // acknowledgement.
        world.partition('p', rotated.slice(w));
        world.partition('q', rotated.slice(0, 3 - r));
        world.run(4_000);
        world.tap({ from: 'p', kind: 'merge' }, { delayMs: 50 });
        story.written(story.put('p', 'new', { context, w, ...strict }));
        expect(story.found(story.get('q', { r, ...strict })).values).toEqual(['new']);
      }
    });
  }
});

describe('monotonic reads', () => {
  // Cassandra read_repair_test: a value that a client has read is returned again, although no repair happened
  // in between.
  it('a read with the context of an earlier read returns a value at least as new, or fails', () => {
    const story = new Story({ seed: 20, storage: 3 });
    const { world, A, B, C } = story;
    const context = story.written(story.put('p', 'old', { w: 3 }));
    const lost = world.tap({ to: [B, C], kind: 'merge' }, 'drop');
    story.failed(story.put('p', 'new', { context, timeoutMs: 300 }));
    const shown = story.found(story.get('p'));
    expect(shown.values).toEqual(['new']);
    // The coordinator crashes before read repair, and so does the only owner with the new value.
    for (const pod of ['p', A]) world.crash(pod);
    world.run(3_000);
    lost.stop();
    expect(story.found(story.get('q')).values).toEqual(['old']);
    expect(story.failed(story.get('q', { context: shown.context }))).toEqual({ code: 'stale_replicas' });
    world.restart(A);
    world.run(3_000);
    expect(story.found(story.get('q', { context: shown.context })).values).toEqual(['new']);
    story.settle();
    // That read has repaired the other owners.
    expect(story.holds(B)).toEqual(['new']);
    expect(story.holds(C)).toEqual(['new']);
  });
});

describe('timeouts', () => {
  // verify_api_timeouts: GET, PUT and DELETE respond within a short timeout, and wait out a long one.
  it('every kind of request ends within a short timeout when replicas are slow, and succeeds with a longer one', () => {
    const story = new Story({ seed: 30 });
    const { world } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    for (const kind of ['lead', 'read'] as const) world.tap({ kind }, { delayMs: 400 });
    const short = { timeoutMs: 100 };
    const late = [
      { call: story.get('p', short), failure: { code: 'timeout', need: 2, got: 0, outcome: undefined } },
      { call: story.put('q', 'Y', short), failure: { code: 'timeout', outcome: 'unknown' } },
      { call: story.remove('p', { ...short, context }), failure: { code: 'timeout', outcome: 'unknown' } },
      // This delete reads first, so it never writes anything.
      { call: story.remove('q', short), failure: { code: 'quorum_unavailable', outcome: 'none' } },
    ];
    for (const { call, failure } of late) {
      expect(story.failed(call)).toMatchObject(failure);
      expect(call.tookMs).toBeLessThan(101);
    }
    world.run(3_000);
    const long = { timeoutMs: 4_000 };
    expect(story.found(story.get('p', long)).values).toEqual(['X']);
    story.written(story.put('q', 'Z', { ...long, context }));
    expect(story.found(story.get('p', long)).values).toEqual(['Z']);
  });

  // verify_api_timeouts: a replica that takes most of the timeout still counts.
  // @rule 7
  it('a request succeeds when slow replicas reply within its timeout, however late and whichever fallbacks reply first', () => {
    for (const [storage, timeoutMs, delayMs] of [
      [5, 5_000, 2_600],
      [5, 5_000, 4_900],
      [3, 5_000, 1_300],
      [5, 100, 90],
    ] as const) {
      const story = new Story({ seed: 31, storage });
      const { world } = story;
      story.written(story.put('p', 'X', { w: 3 }));
      for (const kind of ['lead', 'read'] as const) world.tap({ kind }, { delayMs });
      const write = story.put('q', 'Y', { key: story.anotherKey(), timeoutMs });
      const reads = [{}, { r: 3, pr: 3 }, strict].map((options) => story.get('p', { ...options, timeoutMs }));
      story.written(write);
      for (const read of reads) {
        expect(story.found(read).values).toEqual(['X']);
        expect(read.tookMs).toBeLessThan(delayMs + 10);
      }
    }
  });

  it('a default read waits for R slow replicas instead of degrading to the first reply', () => {
    const story = new Story({ seed: 32, storage: 3 });
    const { world, A, B, C } = story;
    const context = story.written(story.put('p', 'old', { w: 3 }));
    world.isolate(A);
    story.written(story.put('p', 'new', { context, w: 2, ...strict }));
    world.heal();
    world.until(() => world.usable('q').length === 3, 5_000);
    expect([A, B, C].map((owner) => story.holds(owner))).toEqual([['old'], ['new'], ['new']]);
    world.tap({ to: A, kind: 'read' }, { delayMs: 2_600 });
    world.tap({ to: [B, C], kind: 'read' }, { delayMs: 2_700 });
    expect(story.found(story.get('q')).values).toEqual(['new']);
  });

  it('a read fails before its timeout once all the silent owners are known to be down', () => {
    const story = new Story({ seed: 33, storage: 3 });
    const { world, A, B, C } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    for (const node of [A, B, C]) world.freeze(node);
    const read = story.get('p', { timeoutMs: 20_000 });
    world.run(6_000);
    expect(read.isDone).toBe(false);
    for (const node of [A, B, C]) world.crash(node);
    world.run(12_100);
    expect(read.response).toMatchObject({ failure: { code: 'quorum_unavailable', need: 2, got: 0 } });
  });
});

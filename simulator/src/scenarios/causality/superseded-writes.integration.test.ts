// When a coordinator retries a write through a second lead, the write has two dots. A client may see and
// supersede only one of them, and the other would bring the value back when it turns up. Replicas therefore
// remember superseded write ids (rule 1).
//
// The later scenarios cover keys with more superseded ids than a context can carry. Such a context is
// truncated, and only a replica that knows the omitted ids may apply the write.

import type { Context } from '@circlet/shared/causality/context.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { describe, expect, it } from 'vitest';
import { foundIn, keyNamed, Story } from '../story.ts';

/**
 * A leads X, but its reply is lost, so B leads X again. Returns with A partitioned away, holding a dot that B
 * and C have never seen.
 */
function duplicateAttempts(seed: number) {
  const story = new Story({ seed });
  const { world, A, B, C } = story;
  const lost = world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'drop');
  const put = story.put('p', 'X', { timeoutMs: 1_000 });
  world.until(() => lost.seen > 0, 1_000);
  world.isolate(A);
  const context = story.written(put);
  lost.stop();
  expect(story.holds(A)).toEqual(['X']);
  expect(story.holds(B)).toEqual(['X']);
  expect(story.holds(C)).toEqual(['X']);
  expect(story.stateAt(A)?.siblings[0]?.dots).not.toEqual(story.stateAt(B)?.siblings[0]?.dots);
  return { story, context, response: story.response(put) };
}

// @rule 1
describe('a superseded write whose duplicate attempt turns up later (rule 1)', () => {
  it('the coordinator reports a write that two leads accepted, so that its id is never declared settled', () => {
    const { story, response } = duplicateAttempts(1);
    expect(response).toHaveProperty('mayHaveDuplicateAttempt', true);
    story.world.heal();
    story.world.run(3_000);
    const single = story.put('p', 'Y', { key: keyNamed('other'), timeoutMs: 1_000 });
    expect(story.response(single)).not.toHaveProperty('mayHaveDuplicateAttempt');
  });

  it('a deleted value stays deleted when the lead of its duplicate attempt returns', () => {
    const { story } = duplicateAttempts(1);
    const { world } = story;
    const read = story.found(story.get('q'));
    expect(read.values).toEqual(['X']);
    story.written(story.remove('q', { context: read.context }));

    world.heal();
    world.run(3_000);
    story.untilDrained();
    for (const via of world.coordinators) expect(story.found(story.get(via, { r: 3 })).values).toEqual([]);
    story.settle();
    expect(story.ownersAgree()).toBe(true);
    expect(story.holds(story.A)).toEqual([]);
  });

  it("a value that was overwritten with its own put's context stays replaced when its duplicate attempt returns", () => {
    const { story, context } = duplicateAttempts(2);
    story.written(story.put('q', 'Y', { context }));

    story.world.heal();
    story.world.run(3_000);
    story.untilDrained();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
    story.settle();
    expect(story.holds(story.A)).toEqual(['Y']);
  });

  it('a delete by a client that saw only the first attempt also removes the second attempt', () => {
    const story = new Story({ seed: 3 });
    const { world, A, B, C, D, E } = story;
    // A leads and its reply is lost. Then q reaches only A, while p retries through B and C.
    const lost = world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'drop');
    const put = story.put('p', 'X', { timeoutMs: 1_000 });
    world.until(() => lost.seen > 0, 1_000);
    world.partition([A, 'q'], [B, C, D, E, 'p']);
    story.written(put);
    world.until(() => world.usable('q').length === 1, 5_000);
    const read = story.found(story.get('q', { r: 1 }));
    story.written(story.remove('q', { context: read.context, w: 1 }));

    world.heal();
    world.run(5_000);
    story.untilDrained();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
    story.settle();
    expect(story.holds(A)).toEqual([]);
    expect(story.holds(B)).toEqual([]);
    expect(story.holds(C)).toEqual([]);
  });

  it('a delete removes a duplicate attempt although the replicas that stored the delete never saw the write', () => {
    const story = new Story({ seed: 4 });
    const { world, A, B, C } = story;
    const lost = world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'drop');
    const copies = world.tap({ kind: 'merge' }, 'drop');
    const put = story.put('p', 'X', { w: 1, timeoutMs: 1_000 });
    world.until(() => lost.seen > 0, 1_000);
    world.isolate(A);
    story.written(put);
    const read = story.found(story.get('q'));
    expect(read.values).toEqual(['X']);
    world.run(2_000);
    copies.stop();
    expect(story.holds(A)).toEqual(['X']);
    expect(story.holds(B)).toEqual(['X']);
    expect(story.holds(C)).toEqual([]);
    world.crash(B);
    story.written(story.remove('q', { context: read.context }));
    world.heal();
    world.run(4_000);
    for (const via of world.coordinators) expect(story.found(story.get(via)).values).toEqual([]);
    expect(story.holds(A)).toEqual([]);
  });

  it('a later write removes a duplicate attempt from a replica that missed the superseding write', () => {
    const { story, context } = duplicateAttempts(5);
    const { world, A, B, C } = story;
    story.written(story.put('p', 'Y', { context }));
    const read = story.found(story.get('p'));
    expect(read.values).toEqual(['Y']);
    world.tap({ to: A, kind: 'hintPage' }, 'drop');
    world.heal();
    world.run(3_000);
    story.written(story.put('p', 'Z', { context: read.context, w: 3, sloppy: false }));
    // Read from A alone.
    world.partition('q', [B, C, ...story.fallbacks]);
    world.run(4_000);
    expect(story.found(story.get('q', { r: 1 })).values).toEqual(['Z']);
  });

  it('a deleted value stays deleted in whatever order the replicas learn of its two dots and the delete', () => {
    for (const first of [0, 1, 2]) {
      const { story } = duplicateAttempts(10 + first);
      const { world, owners } = story;
      const read = story.found(story.get('q'));
      story.written(story.remove('q', { context: read.context }));
      const late = owners[first] ?? '';
      world.heal();
      world.isolate(late);
      world.run(3_000);
      story.found(story.get('p'));
      story.settle();
      world.heal();
      world.run(3_000);
      story.untilDrained();
      expect(story.found(story.get('q', { r: 3 })).values).toEqual([]);
      story.settle();
      expect(story.ownersAgree()).toBe(true);
    }
  });
});

// @rule 1
describe('a key with as many superseded ids as a context can carry', () => {
  it('a read with r=1 does not return a duplicate attempt after a delete on all owners', () => {
    const outcomes = Array.from({ length: 6 }, (_, i) => afterOverwrites(i + 1));
    expect(outcomes).toEqual(outcomes.map(() => []));
  });

  it('a strict delete removes a duplicate attempt from owners that missed the write which superseded it', () => {
    for (const seed of [1, 3]) {
      const { story, removed } = deletedByOthers(seed);
      for (const options of [{}, { sloppy: false, r: 2 }, { context: removed }])
        expect(story.found(story.get('q', options)).values).toEqual([]);
    }
  });
});

// @rule 1
describe('a key with more superseded ids than a context can carry', () => {
  it('a delete with a truncated context fails until it reaches an owner that knows the omitted ids, and then removes the key', () => {
    for (const seed of [1, 3]) {
      const { story, later } = replacedElsewhere(seed, 300);
      const { world } = story;
      const refused = story.failed(story.remove('p', { context: later.context, sloppy: false, w: 2 }));
      expect(refused).toMatchObject({ code: 'stale_replicas', outcome: 'none' });
      world.heal();
      world.run(6_000);
      const removed = story.written(story.remove('p', { context: later.context, sloppy: false, w: 2 }));
      for (const options of [{}, { r: 1 }, { r: 3 }, { context: removed }])
        expect(story.found(story.get('q', options)).values).toEqual([]);
    }
  });

  it('a put with a truncated context is led by an owner that knows the omitted ids, and the other owners learn them with the write', () => {
    const { story, later } = replacedElsewhere(1, 300);
    const { world, A, B, C } = story;
    world.heal();
    for (const kind of ['hintPage', 'rowsResponse'] as const) world.tap({ to: [A, C], kind }, 'drop');
    world.run(6_000);
    expect(story.holds(A)).toEqual(['X']);
    story.written(story.put('p', 'Z', { context: later.context, sloppy: false, w: 3 }));
    expect(story.holds(A)).toEqual(['Z']);
    expect(story.holds(B)).toEqual(['Z']);
    expect(story.holds(C)).toEqual(['Z']);
  });
});

// @rule 1
describe('a put with a truncated context', () => {
  const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
  const overwritten = (story: Story) => {
    let context: Context | undefined;
    for (let i = 0; i < 300; i++) {
      const sent = context === undefined ? {} : { context };
      context = story.written(story.put('p', `v${i}`, { ...sent, idempotencyKey: `k${i}`, w: 3 }));
    }
    return context;
  };

  it('a put with a truncated context succeeds after reap rounds have removed the key', () => {
    const story = new Story({ seed: 1, storage: 4, repair, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
    const context = overwritten(story);
    const removed = story.written(story.remove('p', { w: 3, ...(context && { context }) }));
    story.world.run(700_000);
    expect(story.owners.map((id) => story.row(id))).toEqual([undefined, undefined, undefined]);
    story.written(story.put('q', 'new', { context: removed }));
  });

  it('a put with a truncated context waits for read repair when no single owner has everything that the read returned', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, A, B, C } = story;
    overwritten(story);
    story.settle();
    const one = world.tap({ to: [B, C], kind: 'merge' }, 'drop');
    story.written(story.put('p', 'a', { w: 1 }));
    world.run(6_000);
    one.stop();
    const others = [
      world.tap({ to: A, kind: 'lead' }, 'drop'),
      world.tap({ to: [A, B, C], kind: 'merge' }, 'drop'),
    ];
    story.written(story.put('p', 'b', { w: 1 }));
    world.run(6_000);
    for (const tap of others) tap.stop();
    world.tap({ from: C, kind: 'readReply' }, { delayMs: 400 });
    const { values, context } = story.found(story.get('q', { r: 2 }));
    expect(values).toEqual(['a', 'b', 'v299']);
    story.written(story.put('q', 'both', { context }));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['both']);
  });

  it('a put with a truncated context from an earlier generation of the cluster succeeds after a restore', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    const context = overwritten(story);
    const backups = world.storage.map((id) => [id, world.takeBackup(id)] as const);
    const last = story.written(story.put('p', 'last', { w: 3, ...(context && { context }) }));
    for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
    for (const [id, backup] of backups) world.restore(id, backup);
    for (const id of [...world.storage, ...world.coordinators]) world.start(id);
    world.until(() => world.storage.every((id) => world.memberState(id) === 'active'), 60_000);
    world.run(20_000);
    story.written(story.put('p', 'next', { context: last }));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['next']);
  });

  describe('a put with a truncated context that a fallback led and handed off before a restart', () => {
    /**
     * D leads Z, but its reply is lost. D delivers its hints and restarts with none. The returned tap can
     * replay the lead request to the new boot.
     */
    function ledBeforeRestart(story: Story, context: Context, repartition: () => void) {
      const { world, D } = story;
      const leadRequest = world.tap({ from: 'q', to: D, kind: 'lead', times: 1 }, 'watch');
      const lostReplies = world.tap({ from: D, to: 'q', kind: 'leadReply' }, 'drop');
      const Z = story.put('q', 'Z', { context, w: 1, timeoutMs: 50_000 });
      world.until(() => lostReplies.seen > 0, 1_000);
      lostReplies.stop();
      repartition();
      world.until(() => world.store(D).count('hints') === 0, 15_000);
      world.crash(D);
      world.start(D);
      world.run(3_000);
      return { Z, leadRequest };
    }

    it('a put that a fallback led before its restart never fails with outcome none, although no other node can lead it', () => {
      const story = new Story({ seed: 1, storage: 4 });
      const { world, A, B, C } = story;
      overwritten(story);
      world.isolate(C);
      world.run(6_000);
      const read = story.found(story.get('q'));
      const context = story.written(story.put('q', 'W', { context: read.context, w: 3 }));
      const repartition = () => {
        world.heal();
        world.partition('q', [A, B, C]);
      };
      repartition();
      world.run(6_000);
      const { Z, leadRequest } = ledBeforeRestart(story, context, repartition);
      leadRequest.replay();
      expect(story.response(Z)).not.toMatchObject({ failure: { outcome: 'none' } });
    });

    it('a put that a fallback led before its restart is not marked single-attempt, so the next write supersedes both attempts', () => {
      const story = new Story({ seed: 1, storage: 4 });
      const { world, A, B, C, D } = story;
      overwritten(story);
      world.isolate(C);
      world.run(6_000);
      const read = story.found(story.get('q'));
      const late = world.tap({ from: 'q', to: B, kind: 'merge' }, 'hold');
      const noLead = world.tap({ to: B, kind: 'lead' }, 'drop');
      const context = story.written(story.put('q', 'W', { context: read.context, w: 1, timeoutMs: 60_000 }));
      noLead.stop();
      const repartition = () => {
        world.heal();
        world.partition('q', [A, C]);
        world.partition(B, [A, C, D, 'p']);
      };
      repartition();
      world.partition(C, [A, D]);
      world.run(6_000);
      const { Z, leadRequest } = ledBeforeRestart(story, context, repartition);
      world.partition(D, [A, C]);
      leadRequest.replay();
      world.run(200);
      late.release();
      story.written(story.put('q', 'Y', { context: story.written(Z), w: 1 }));
      world.heal();
      world.run(10_000);
      expect(story.found(story.get('p', { r: 3 })).values).toEqual(['Y']);
    });
  });

  it('a replica that received only the first part of a put with a truncated context does not lead its retry', () => {
    // The state travels in two parts. C gets the first, with Z, but not the last, which carries the history
    // that Z requires.
    const { story, later } = replacedElsewhere(33, 300);
    const { world, A, B, C, D, E } = story;
    for (const kind of ['hintPage', 'rowsResponse'] as const) world.tap({ to: [A, C], kind }, 'drop');
    world.heal();
    world.run(6_000);
    story.written(story.put('p', large('L'), { w: 3, sloppy: false }));
    const isLast = (message: Message) => message.kind === 'merge' && message.requires.length > 0;
    const lost = [
      world.tap({ to: A, kind: 'merge' }, 'drop'),
      world.tap({ to: C, kind: 'merge', where: isLast }, 'drop'),
    ];
    // A sequenced id sorts before that of L, so Z is in the first part.
    const options = { context: later.context, idempotencyKey: 'z', sequence: 1, sloppy: false, w: 2 };
    story.failed(story.put('p', large('Z'), options));
    for (const tap of lost) tap.stop();
    expect(story.holds(C).map((value) => value.trim())).toContain('Z');
    for (const pod of [B, D, E]) world.isolate(pod);
    world.run(6_000);
    expect(story.failed(story.put('q', large('Z'), options))).toMatchObject({ code: 'stale_replicas' });
  });
});

/** Returns a value of 512 KiB. Two of them exceed a frame. */
function large(name: string): Uint8Array {
  return Buffer.from(name.padEnd(512 * 1024));
}

function deletedByOthers(seed: number) {
  const { story, later } = replacedElsewhere(seed, 25);
  const removed = story.written(story.remove('p', { context: later.context, sloppy: false, w: 2 }));
  story.world.run(2_000);
  return { story, removed };
}

/**
 * A leads X, but its reply is lost, so B leads X again. Y replaces X on B and the fallbacks. Returns with
 * only A and C reachable: A still holds X, and neither has seen Y.
 */
function replacedElsewhere(seed: number, overwrites: number) {
  const story = new Story({ seed, storage: 5 });
  const { world, A, B, C, D, E } = story;
  let context: Context | undefined;
  for (let i = 0; i < overwrites; i++) {
    const sent = context === undefined ? {} : { context };
    context = story.written(story.put('p', `v${i}`, { ...sent, idempotencyKey: `k${i}` }));
  }
  story.settle();
  ({ context } = story.found(story.get('p')));
  world.isolate(C);
  world.run(6_000);
  const copies = world.tap({ to: A, kind: 'merge' }, 'drop');
  const lostReplies = world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'drop');
  const put = story.put('p', 'X', { context, idempotencyKey: `x${seed}` });
  world.until(() => lostReplies.seen > 0, 1_000);
  world.isolate(A);
  story.written(put);
  for (const tap of [lostReplies, copies]) tap.stop();
  world.run(6_000);
  const seen = story.found(story.get('q'));
  story.written(story.put('q', 'Y', { context: seen.context }));
  const later = story.found(story.get('q'));
  expect(seen.values).toEqual(['X']);
  expect(later.values).toEqual(['Y']);
  world.heal();
  for (const pod of [B, D, E]) world.isolate(pod);
  world.run(6_000);
  return { story, later };
}

function afterOverwrites(seed: number): readonly string[] {
  const story = new Story({ seed, storage: 3 });
  const { world, A, B, C } = story;
  let context: Context | undefined;
  for (let i = 0; i < 25; i++) {
    const sent = context === undefined ? {} : { context };
    context = story.written(story.put('p', `v${i}`, { ...sent, idempotencyKey: `k${i}`, w: 3 }));
    if (i % 10 === 0) context = story.found(story.get('p', { r: 3 })).context;
  }
  story.settle();
  context = story.found(story.get('p', { r: 3 })).context;
  // A leads X, but its reply is lost. B leads X again and replicates it to C.
  const lostReplies = world.tap({ from: A, kind: 'leadReply' }, 'drop');
  const call = story.put('p', 'X', { context, idempotencyKey: 'x', sloppy: false });
  world.until(() => lostReplies.seen > 0, 1_000);
  world.isolate(A);
  story.written(call);
  story.settle(6_000);
  lostReplies.stop();
  // Y replaces X while A is away. Then a client reads Y and deletes it on all three owners.
  const seen = story.found(story.get('q', { sloppy: false }));
  expect(seen.values).toEqual(['X']);
  story.written(story.put('q', 'Y', { context: seen.context, sloppy: false }));
  story.settle(6_000);
  const later = story.found(story.get('q', { sloppy: false }));
  expect(later.values).toEqual(['Y']);
  expect(story.holds(A)).toEqual(['X']);
  world.heal();
  world.run(3_000);
  story.written(story.remove('q', { context: later.context, sloppy: false, w: 3 }));
  story.settle(1_000);
  const late = world.tap({ from: [B, C], kind: 'readReply' }, { delayMs: 300 });
  const response = story.response(story.get('q', { r: 1, sloppy: false }));
  late.stop();
  if (response.kind !== 'read') throw new Error(JSON.stringify(response));
  return foundIn(response.read).values;
}

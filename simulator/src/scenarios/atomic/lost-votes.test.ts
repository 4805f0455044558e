// An owner that has lost its row of an atomic key has forgotten its votes. It must not vote again until it has
// recovered them from every other owner.

import { describe, expect, it } from 'vitest';
import { AtomicStory, nameOf, put } from './atomic-story.ts';

/** Returns a cluster in which only A and B have the acknowledged value. */
function withoutC() {
  const atomic = new AtomicStory();
  const { A, B, C } = atomic;
  atomic.written('p', put('old'));
  atomic.cutOff({ p: [C] });
  atomic.written('p', put('X'));
  expect([A, B, C].map((node) => atomic.holds(node))).toEqual(['X', 'X', 'old']);
  return atomic;
}

// @rule 13, 27
describe('an owner of an atomic key that has lost its votes', () => {
  it('a node with an empty disk forms no majority until every other owner has refilled it', () => {
    const atomic = withoutC();
    const { world, A, B } = atomic;
    const silent = world.tap({ from: B, to: A, kind: 'refillResponse' }, 'drop');
    world.crash(A);
    world.wipe(A);
    world.start(A);
    world.until(() => world.memberState(A) === 'refilling', 60_000);
    world.run(20_000);
    atomic.cutOff({ q: [B] });
    expect(atomic.read('q')).toBe('quorum_unavailable');
    expect(nameOf(atomic.run('q', put('Y', { condition: '*' })))).toMatch(/quorum_unavailable|timeout/);
    silent.stop();
    expect(world.until(() => world.memberState(A) === 'active', 60_000)).toBeDefined();
    atomic.cutOff({ q: [B] });
    expect(atomic.read('q')).toBe('X');
  });

  it('a node with a corrupt row forms no majority with an owner that missed the last write', () => {
    const atomic = withoutC();
    const { story, A, B } = atomic;
    story.corrupt(A, 'rows', atomic.key);
    atomic.cutOff({ q: [B] });
    expect(nameOf(atomic.run('q', put('Y')))).toMatch(/quorum_unavailable|timeout/);
    expect(atomic.read('q')).toBe('quorum_unavailable');
    atomic.cutOff({});
    expect(atomic.read('q')).toBe('X');
  });

  it('a vote from before a disk was replaced does not count with a vote from after its refill', () => {
    const atomic = new AtomicStory();
    const { world, A, B, C } = atomic;
    atomic.written('p', put('old'));
    atomic.cutOff({ p: [B] });
    const late = world.tap({ from: 'p', to: C, kind: 'vote' }, 'hold');
    const call = atomic.send('p', put('X'), { timeoutMs: 60_000 });
    world.until(() => late.seen > 0, 100);
    // The coordinator hears nothing of the new epochs.
    const deaf = world.tap({ to: 'p', where: (message) => message.kind !== 'voteReply' }, 'drop');
    world.freeze('p');
    world.crash(A);
    world.wipe(A);
    world.start(A);
    expect(world.until(() => world.memberState(A) === 'active', 50_000)).toBeDefined();
    late.release();
    world.run(10);
    world.thaw('p');
    world.run(10);
    deaf.stop();
    const isAcknowledged = atomic.result(call).kind === 'written';
    atomic.cutOff({ q: [C] });
    expect(isAcknowledged ? ['X'] : ['old', 'X']).toContain(atomic.read('q'));
  });
});

// @rule 26
it('a backup that is restored to a node which does not own an atomic key delivers it, and undoes no later write', () => {
  const atomic = new AtomicStory({ storage: 4 });
  const { story, world, A, B, C } = atomic;
  const other = world.storage.find((id) => ![A, B, C].includes(id)) as string;
  atomic.written('p', put('old'));
  story.settle();
  const backup = world.takeBackup(A);
  atomic.written('p', put('new'));
  const hints = world.tap({ from: other, kind: 'hintOffer' }, 'watch');
  world.crash(other);
  world.restore(other, backup);
  world.start(other);
  expect(world.until(() => world.memberState(other) === 'refilling', 60_000)).toBeDefined();
  expect(world.until(() => world.memberState(other) === 'active', 120_000)).toBeDefined();
  story.untilDrained();
  expect(hints.seen).toBeGreaterThan(0);
  expect([atomic.read('q'), ...[A, B, C].map((node) => atomic.holds(node))]).toEqual(Array(4).fill('new'));
});

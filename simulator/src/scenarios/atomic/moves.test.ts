// While a slot of an atomic key moves, a later majority may contain either of its two nodes. A value is chosen
// only when that makes no difference.

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { slotsOf } from '../../checks/topologies.ts';
import { atomicKeyNamed } from '../atomic-calls.ts';
import { AtomicStory, nameOf, put } from './atomic-story.ts';

/**
 * Starts a join in which n4 takes a slot of the key from `old`, and holds it after n4 has been filled. `lead`
 * holds the key, and `other` is the third owner.
 */
function whileFilling() {
  const atomic = new AtomicStory();
  const { world, story } = atomic;
  world.addStorage('n4', 'n4');
  world.start('n4');
  world.run(3_000);
  expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
  expect(world.until(() => world.newest?.move?.phase === 'filling', 60_000)).toBeDefined();
  const nextStep = world.tap({ kind: 'epochPrepare' }, 'drop');
  world.run(10_000);
  const ring = must(world.coordinator('p').ring, 'p knows the cluster');
  const candidates = Array.from({ length: 60 }, (_, i) => {
    const key = atomicKeyNamed(`k${i}`);
    const old = slotsOf(ring, key).find(({ transitionReplica }) => transitionReplica === 'n4')?.owner ?? '';
    const { lead, owners } = story.preferences(key);
    return { key, old, lead, other: owners.find((owner) => owner !== old && owner !== lead) ?? '' };
  });
  const roles = must(
    candidates.find(({ old, lead }) => old !== '' && old !== lead),
    'n4 takes a slot that does not lead',
  );
  atomic.key = roles.key;
  atomic.written('p', put('before'));
  story.settle();
  /** Switches reads to n4, which gets nothing more from the other nodes. */
  const switchReads = () => {
    world.tap({ to: 'n4', kind: ['refillResponse', 'rowsResponse'] }, 'drop');
    nextStep.stop();
    expect(world.until(() => world.newest?.move?.phase === 'switching', 60_000)).toBeDefined();
  };
  return { atomic, switchReads, ...roles };
}

// @rule 10, 28
describe('an atomic key whose slot moves', () => {
  it('a write is not acknowledged by the lead and the old owner of a slot without its new owner', () => {
    const { atomic, other, old } = whileFilling();
    const lost = atomic.world.tap({ to: ['n4', other], kind: 'vote' }, 'drop');
    expect(atomic.run('p', put('X'))).toMatchObject({ failure: { outcome: 'unknown' } });
    expect(atomic.holds(old)).toBe('X');
    lost.stop();
    atomic.cutOff({ p: [other] });
    expect(nameOf(atomic.run('p', put('Y')))).toBe('written');
  });

  it('a get does not show a value that the owners after the switch could miss', () => {
    const { atomic, switchReads, lead, other, old } = whileFilling();
    const lost = atomic.world.tap({ from: 'p', to: ['n4', other], kind: 'vote' }, 'drop');
    atomic.run('p', put('X'), { timeoutMs: 100 });
    lost.stop();
    expect([lead, old, other, 'n4'].map((node) => atomic.holds(node))).toEqual([
      'X',
      'X',
      'before',
      'before',
    ]);
    atomic.cutOff({ q: [other, 'n4'] });
    expect(atomic.read('q')).toBe('quorum_unavailable');
    switchReads();
    atomic.cutOff({ r: [lead] });
    // The old owner still votes for its slot, and so brings the value along.
    expect(atomic.holds('n4')).toBe('before');
    expect(atomic.read('r')).toBe('X');
  });
});

it('a write that its writer has passed has an unknown outcome if a new epoch interrupts it, and is not applied', () => {
  const atomic = new AtomicStory();
  const { world } = atomic;
  const numbered = (sequence: number) => ({ idempotencyKey: 'writer', sequence });
  atomic.written('p', put('second'), numbered(2));
  world.addStorage('n4', 'n4');
  world.start('n4');
  world.run(3_000);
  world.operator.change('n1', { verb: 'join', names: ['n4'] });
  world.until(() => world.node(atomic.A).topology?.move !== undefined, 60_000);
  const failure = { code: 'timeout', outcome: 'unknown' };
  expect(atomic.run('q', put('first'), numbered(1))).toMatchObject({ failure });
  expect(nameOf(atomic.run('q', put('first'), numbered(1)))).toBe('sequence_passed');
  expect(atomic.read('q')).toBe('second');
});

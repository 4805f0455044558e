// A revision as the condition of a write.

import { Coordinator } from '@circlet/coordinator/core/coordinator.ts';
import { withoutTail } from '@circlet/shared/testing/messages.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { AtomicStory, increment, nameOf, put } from './atomic-story.ts';

const at = ({ revision }: { readonly revision: bigint }) => ({ condition: `${revision}` });

// @rule 29, 30
describe('a write on condition of a revision', () => {
  it('of three writers that expect one revision, one succeeds', () => {
    const atomic = new AtomicStory();
    const first = atomic.written('p', put(0));
    const calls = ['p', 'q', 'p'].map((via) => atomic.send(via, { ...increment(), ...at(first) }));
    const results = calls.map((call) => nameOf(atomic.result(call)));
    expect(results.toSorted()).toEqual(['precondition_failed', 'precondition_failed', 'written']);
    expect(atomic.read('q')).toBe(1);
  });

  it('the revision of a delete or of an expired value matches nothing', () => {
    const atomic = new AtomicStory();
    const deleted = atomic.written('p', { kind: 'delete', ...at(atomic.written('p', put(0))) });
    expect(nameOf(atomic.run('p', put(1, at(deleted))))).toBe('precondition_failed');
    const expiring = atomic.written('p', put(2));
    atomic.written('p', { kind: 'touch', ttlSeconds: 1, ...at(expiring) });
    expect(nameOf(atomic.run('p', put(3, at(expiring)), { aheadMs: 2_000 }))).toBe('precondition_failed');
  });

  it('a retry gets the first result, although the revision has moved on', () => {
    const atomic = new AtomicStory();
    const command = { ...increment(), ...at(atomic.written('p', put(0))) };
    const { revision } = atomic.written('p', command, { idempotencyKey: 'once' });
    expect(atomic.run('q', command, { idempotencyKey: 'once' })).toMatchObject({ isRepeat: true, revision });
    expect(atomic.read('q')).toBe(1);
  });

  it('an owner of an earlier release votes on a revision condition, but never judges it', () => {
    const atomic = new AtomicStory();
    const { world, A, B, C } = atomic;
    const older = new Set<string>();
    // oxlint-disable-next-line typescript/unbound-method -- the spy passes `this`
    const { handle } = Coordinator.prototype;
    const spy = vi.spyOn(Coordinator.prototype, 'handle');
    onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(function (this: Coordinator, event, now) {
      const isOlder = event.kind === 'message' && older.has(event.from.name);
      return handle.call(this, isOlder ? { ...event, message: withoutTail(event.message) } : event, now);
    });
    const rollBack = (node: string): void => {
      older.add(node);
      world.restart(node);
      world.run(10_000);
    };
    rollBack(A);
    rollBack(B);
    const first = atomic.written('p', put(0));
    const proposals = world.tap({ to: [A, B], kind: 'propose' }, 'watch');
    const second = atomic.written('p', put(1, at(first)));
    expect(proposals.seen).toBe(0);
    rollBack(C);
    expect(atomic.run('p', put(2, at(second)))).toMatchObject({
      failure: { ownersTooOld: true, outcome: 'none' },
    });
    expect(atomic.written('p', increment()).counter).toBe(2);
  });
});

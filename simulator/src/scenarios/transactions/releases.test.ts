import { Coordinator } from '@circlet/coordinator/core/coordinator.ts';
import { withoutTail } from '@circlet/shared/testing/messages.ts';
import { StorageNode } from '@circlet/storage/core/node.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { put } from '../atomic/atomic-story.ts';
import { abandon } from './abandoned.ts';
import { TransactionStory } from './transaction-story.ts';

const PAIR = { a: put(1), b: put(2) };

/** Makes the pods in the returned set state no capabilities, like 0.3.0. */
function earlier(...names: readonly string[]): Set<string> {
  const pods = new Set(names);
  for (const machine of [Coordinator.prototype, StorageNode.prototype] as readonly Coordinator[]) {
    // oxlint-disable-next-line typescript/unbound-method -- the spy passes `this`
    const { handle } = machine;
    const spy = vi.spyOn(machine, 'handle').mockImplementation(function (this: Coordinator, event, now) {
      const isEarlier = event.kind === 'message' && pods.has(event.from.name);
      return handle.call(this, isEarlier ? { ...event, message: withoutTail(event.message) } : event, now);
    });
    onTestFinished(() => spy.mockRestore());
  }
  return pods;
}

// @rule 55
describe('transactions among mixed releases', () => {
  it('a transaction is refused until the last node and coordinator are upgraded', () => {
    const pods = earlier('n2', 'r');
    const tx = new TransactionStory();
    const steps = tx.world.tap({ kind: 'proposeStep' }, 'watch');
    tx.world.run(2_000);
    for (const pod of pods) {
      expect(tx.result(tx.send('p', PAIR))).toMatchObject({
        failure: { code: 'upgrade_incomplete', processes: [...pods] },
      });
      pods.delete(pod);
      tx.world.restart(pod);
      tx.world.run(4_000);
    }
    expect(steps.seen).toBe(0);
    tx.committed('p', PAIR);
  });

  it('a node that is down stops no transaction, whatever a coordinator has last heard from it', () => {
    earlier('r');
    const tx = new TransactionStory();
    tx.world.run(2_000);
    for (const pod of ['n2', 'r']) tx.world.crash(pod);
    tx.world.restart('q');
    tx.world.run(13_000);
    for (const via of ['p', 'q']) expect(tx.result(tx.send(via, PAIR)).kind).toBe('committed');
  });

  it('an earlier coordinator is told that a key with an intent is busy', () => {
    const tx = new TransactionStory();
    abandon(tx, 'commit', PAIR);
    earlier('r');
    tx.world.run(2_000);
    expect(tx.alone('a').run('r', put(3))).toMatchObject({
      failure: { code: 'overloaded', outcome: 'none' },
    });
  });
});

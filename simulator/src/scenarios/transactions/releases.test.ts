import { describe, expect, it } from 'vitest';
import { put } from '../atomic/atomic-story.ts';
import { earlier } from '../earlier-release.ts';
import { abandon } from './abandoned.ts';
import { TransactionStory } from './transaction-story.ts';

const PAIR = { a: put(1), b: put(2) };

// @rule 55
describe('transactions among mixed releases', () => {
  it('a transaction is refused until the last node and coordinator are upgraded', () => {
    const pods = earlier('0.3.0', 'n2', 'r');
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
    earlier('0.3.0', 'r');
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
    earlier('0.3.0', 'r');
    tx.world.run(2_000);
    expect(tx.alone('a').run('r', put(3))).toMatchObject({
      failure: { code: 'overloaded', outcome: 'none' },
    });
  });
});

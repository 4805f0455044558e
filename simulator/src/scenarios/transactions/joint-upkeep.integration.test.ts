// Joint commits beside the cluster's own work: reap rounds, the cut of a backup, and moves.

import { must } from '@circlet/shared/assert.ts';
import { isCopy } from '@circlet/shared/protocol/message.ts';
import { describe, expect, it } from 'vitest';
import { backedUpContents } from '../../checks/atomic/backed-up.ts';
import { contentOf } from '../../checks/atomic/stored.ts';
import { ClusterBackups } from '../../world/cluster-backups.ts';
import type { World } from '../../world/world.ts';
import { increment } from '../atomic/atomic-story.ts';
import { BOTH, JointStory, STEP_MS } from './joint-story.ts';
import { outcomeOf } from './transaction-story.ts';

function reaping() {
  const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 20_000 };
  const tx = new JointStory({ repair, vnodes: 64 });
  const { world } = tx;
  // A round needs a vnode that it can prune, and none begins in a cluster's first minute.
  for (let i = 0; i < 2; i++) tx.alone('c').written('q', increment());
  world.run(50_000);
  const lastRound = () => world.coordinator('q').ring?.lastReapEpoch;
  const untilReaped = () => {
    const before = lastRound();
    expect(world.until(() => lastRound() !== before, 200_000)).toBeDefined();
  };
  return { tx, world, untilReaped };
}

// @rule 64
describe('a reap round', () => {
  it('keeps the proof in an overwritten key while another key has its staged intent', () => {
    const { tx, world, untilReaped } = reaping();
    const sweep = tx.settleHalf();
    tx.alone('b').written('q', increment(10));
    untilReaped();
    world.run(5_000);
    expect(tx.intents()).toEqual(['a']);
    expect(tx.swept(sweep)).toEqual([1, 11]);
  });

  it('makes a get start over that has read the staged intent before it', () => {
    const { tx, untilReaped } = reaping();
    const sweep = tx.settleHalf();
    tx.alone('b').written('q', increment(10));
    const hidden = tx.dropOnly({ from: 'r', where: (message) => tx.names(message, 'b') });
    const get = tx.alone('a').send('r', undefined, { timeoutMs: 60_000 });
    tx.reach(hidden);
    tx.alone('a').written('q', increment(0));
    untilReaped();
    hidden.stop();
    const result = tx.alone('a').result(get);
    expect(result.kind === 'found' ? contentOf(result.body) : result).toBe('1');
    expect(tx.swept(sweep)).toEqual([1, 11]);
  });
});

// @rule 56, 64
it.each(['lead', 'voter'] as const)(
  'a backup without the %s has no half of a transaction that runs between its two snapshots',
  (role) => {
    const backups = new ClusterBackups();
    const tx = new JointStory({ backups: backups.open });
    const { world, other: late } = tx;
    const [absent, early] = role === 'lead' ? [tx.lead, tx.voter] : [tx.voter, tx.lead];
    world.tap({ from: absent, kind: ['backupHold', 'allHolds', 'backupCut'] }, 'drop');
    world.tap({ to: absent, kind: ['backupHold', 'allHolds', 'backupCut'] }, 'drop');
    // The late node hears from the early one only after two seconds, and so waits that much longer for the absent one.
    const holds = world.tap({ to: late, kind: 'backupHold' }, 'hold');
    const cut = world.tap({ to: late, kind: ['allHolds', 'backupCut'] }, 'hold');
    for (const node of [early, late]) world.sendAsCoordinator(node, { kind: 'backupRequest' });
    world.run(2_000);
    holds.release();
    tx.reach(cut);

    const hidden = tx.dropOnly({ to: late, where: (message) => isCopy(message) && tx.names(message, 'b') });
    const call = tx.send('p', BOTH, { timeoutMs: 30_000 });
    world.run(200);
    // A later write would carry the applied value of `a` alone into the late snapshot.
    tx.alone('a').send('q', increment(0), { timeoutMs: 30_000 });
    world.run(200);
    cut.release();
    world.run(STEP_MS);
    hidden.stop();
    for (const node of [early, late]) while (backups.step(world, node, 8)) world.run(1);

    const { isCut, pieces } = must(backups.made[0], 'a cluster backup');
    expect(isCut).toBe(true);
    expect(backedUpContents(pieces, [tx.key('a'), tx.key('b')], world.clusterKey)).toEqual(['0', '0']);
    expect(outcomeOf(tx.result(call))).toBe('committed');
    expect(tx.read('r', 'a', 'b')).toEqual([1, 1]);
  },
);

// @rule 63
it.each<[string, (world: World) => string | undefined]>([
  ['a join', ({ operator }) => operator.change('n1', { verb: 'join', names: ['n4'] })],
  ['a change of N', ({ operator }) => operator.resize('n1', 2)],
])('%s between the stage and the vote ends the joint commit, and no other begins meanwhile', (_, change) => {
  const tx = new JointStory();
  const { world } = tx;
  world.addStorage('n4', 'n4');
  world.start('n4');
  world.run(3_000);
  const { call, toVoter, toOther, sweep } = tx.stage();
  for (const tap of [toVoter, toOther]) tap.stop();
  const joint = world.tap({ kind: ['proposeAll', 'voteAll'] }, 'watch');
  expect(change(world)).toBeUndefined();
  expect(world.until(() => world.coordinator('p').ring?.isMoving === true, 1_000)).toBeDefined();
  expect(call.result).toBeUndefined();
  world.tap({ kind: 'epochPrepare' }, 'drop');
  toVoter.release();
  expect(outcomeOf(tx.result(call))).toBe('committed');
  world.run(3_000);
  tx.committed('q', BOTH);
  expect(joint.seen).toBe(0);
  expect(tx.swept(sweep)).toEqual([2, 2]);
});

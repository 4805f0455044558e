// What can come between the stage of a joint commit and its vote, or between the steps of its settler.

import { must } from '@circlet/shared/assert.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { ALL_CAPABILITIES, coordinatorHeartbeat } from '@circlet/shared/protocol/last-release.ts';
import { keysOfStagedIntents } from '@circlet/storage/core/transactions/intent-rows.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import type { Tap } from '../../world/tap.ts';
import { increment, put } from '../atomic/atomic-story.ts';
import { BOTH, JointStory, STEP_MS } from './joint-story.ts';
import { outcomeOf } from './transaction-story.ts';

const PATIENT = { timeoutMs: 30_000 };
function removedAtEnd(id: string) {
  const disk = new SqliteDisk(id);
  onTestFinished(() => disk.remove());
  return disk;
}
const messagesOf = ({ frames }: Tap) => frames.flatMap(({ messages }) => messages);

// @rule 63
describe('between the stage and the vote', () => {
  it('a voter stores no key if a rival has claimed one', () => {
    const tx = new JointStory();
    const { call, toVoter, sweep } = tx.stage();
    const replies = tx.world.tap({ from: tx.voter, to: 'p', kind: 'voteReply' }, 'hold');
    tx.world.freeze('p');
    tx.without(tx.lead, () => tx.alone('b').written('q', increment(10)));
    toVoter.release();
    tx.reach(replies);
    expect(tx.held(tx.voter)).toEqual([0, 10]);
    replies.release();
    tx.world.thaw('p');
    expect(outcomeOf(tx.result(call))).toBe('committed');
    expect(tx.swept(sweep)).toEqual([1, 11]);
  });

  it("the lead gives no write of its own the dot of a voter's applied value", () => {
    const tx = new JointStory();
    const { toVoter, sweep } = tx.stage();
    tx.world.crash('p');
    toVoter.release();
    tx.world.run(STEP_MS);
    const [applied] = must(tx.story.stateAt(tx.voter, 'rows', tx.key('b')), 'a row').siblings;
    const votes = tx.world.tap({ from: 'q', to: tx.other, kind: 'vote' }, 'watch');
    tx.without(tx.voter, () => tx.alone('b').written('q', increment(10)));
    const minted = messagesOf(votes).flatMap((vote) =>
      vote.kind === 'vote' ? decodeState(vote.state).siblings : [],
    );
    expect(minted.map(({ dots }) => dots)).not.toContainEqual(applied?.dots);
    expect(tx.swept(sweep)).toEqual([1, 11]);
  });

  it('a write that finds the staged intent waits, and does not outbid the transaction', () => {
    const tx = new JointStory();
    const { call, toVoter } = tx.stage();
    const claims = tx.world.logCount('atomic_claimed');
    const write = tx.alone('b').send('q', increment(10));
    tx.world.run(STEP_MS);
    toVoter.release();
    expect(outcomeOf(tx.result(call))).toBe('committed');
    expect(tx.alone('b').result(write)).toMatchObject({ counter: 11 });
    expect(tx.world.logCount('atomic_claimed')).toBe(claims);
  });

  it('a proposal that arrives late stays refused, although its condition has come true', () => {
    const tx = new JointStory();
    const proposal = tx.world.tap({ from: 'p', kind: 'proposeAll' }, 'hold');
    const call = tx.send('p', { ...BOTH, gate: { kind: 'check', condition: '*' } }, PATIENT);
    expect(outcomeOf(tx.result(call))).toBe('precondition_failed');
    // The lead then has all keys again, so that it could stage the transaction at once.
    tx.committed('q', { a: increment(0), b: increment(0), gate: put('open') });
    tx.world.run(STEP_MS);
    proposal.release();
    tx.world.run(10_000);
    expect(tx.read('r', 'a', 'b')).toEqual([0, 0]);
  });

  it("a retry's refusal also refuses the first try, which arrives later", () => {
    const tx = new JointStory();
    const gated = { ...BOTH, gate: { kind: 'check', condition: '*' } } as const;
    const first = tx.world.tap({ from: 'p', kind: 'proposeAll' }, 'hold');
    tx.send('p', gated, { idempotencyKey: 'once' });
    tx.reach(first);
    tx.world.crash('p');
    const retry = tx.send('q', gated, { idempotencyKey: 'once', isRetry: true });
    expect(outcomeOf(tx.result(retry))).toBe('precondition_failed');
    tx.committed('q', { a: increment(0), b: increment(0), gate: put('open') });
    tx.world.run(STEP_MS);
    first.release();
    tx.world.run(10_000);
    expect(tx.read('r', 'a', 'b')).toEqual([0, 0]);
  });

  it('a proposal without a reply has an unknown outcome if no later attempt gets through', () => {
    const tx = new JointStory();
    const lost = [
      tx.world.tap({ kind: 'proposeAllReply' }, 'drop'),
      tx.world.tap({ from: 'p', kind: 'proposeStep' }, 'drop'),
    ];
    expect(tx.result(tx.send('p', BOTH))).toMatchObject({ failure: { outcome: 'unknown' } });
    expect(lost.map(({ seen }) => seen > 0)).toEqual([true, true]);
    tx.world.run(10_000);
    expect(tx.read('r', 'a', 'b')).toEqual([1, 1]);
  });

  it('a lead that has been replaced cannot refuse a transaction by itself', () => {
    const tx = new JointStory();
    const { etag } = tx.without(tx.lead, () => tx.alone('b').written('q', put(5)));
    tx.committed('p', { a: increment(), b: put(6, { condition: must(etag, 'an ETag') }) });
    expect(tx.read('r', 'a', 'b')).toEqual([1, 6]);
  });

  it('a lead that has missed a write stages nothing on its old value', () => {
    const tx = new JointStory();
    tx.without(tx.lead, () => tx.alone('b').written('q', increment(10)));
    // After two claims, the lead's ballot is higher than the ballot of that write.
    tx.world.restart(tx.lead);
    tx.world.run(2_000);
    const votes = tx.world.tap({ from: 'r', kind: 'voteAll' }, 'drop');
    tx.send('r', BOTH);
    tx.reach(votes);
    tx.world.crash('r');
    tx.world.restart(tx.lead);
    tx.world.run(2_000);
    tx.committed('p', BOTH);
    expect(tx.read('q', 'a', 'b')).toEqual([1, 11]);
  });

  it('no vote is sent once the lead has a new disk', () => {
    const tx = new JointStory();
    const { world } = tx;
    const { call, toVoter, toOther, sweep } = tx.stage();
    world.freeze('p');
    toVoter.stop();
    toOther.stop();
    const epoch = world.newest?.epoch;
    world.crash(tx.lead);
    world.wipe(tx.lead);
    world.start(tx.lead);
    world.until(() => world.newest?.epoch !== epoch && world.memberState(tx.lead) === 'active', 25_000);
    toVoter.release();
    world.run(STEP_MS);
    expect(tx.held(tx.voter)).toEqual([0, 0]);
    world.thaw('p');
    expect(outcomeOf(tx.result(call))).toBe('committed');
    expect(tx.swept(sweep)).toEqual([1, 1]);
  });

  it('a lead that loses power during its sync has asked for no vote', () => {
    const tx = new JointStory({ syncMs: 30, disks: removedAtEnd });
    const { world } = tx;
    const votes = world.tap({ kind: 'voteAll' }, 'watch');
    const call = tx.send('p', BOTH, PATIENT);
    world.until(() => world.isSyncing(tx.lead), 1_000);
    world.run(STEP_MS);
    world.cutPower(tx.lead);
    expect(votes.seen).toBe(0);
    world.start(tx.lead);
    expect(outcomeOf(tx.result(call))).toBe('committed');
    expect(tx.without(tx.voter, () => tx.read('q', 'a', 'b'))).toEqual([1, 1]);
  });

  it('a voter that loses power has not spread one key of its grant with a claim', () => {
    const tx = new JointStory({ syncMs: 30, disks: removedAtEnd });
    const { world } = tx;
    tx.alone('a').cutOff({ q: [tx.lead] });
    const { toVoter, toOther, sweep } = tx.stage();
    world.crash('p');
    const proposal = world.tap({ from: 'q', kind: 'propose' }, 'hold');
    const write = tx.alone('a').send('q', increment(0), PATIENT);
    tx.reach(proposal);
    proposal.stop();
    const granter = must(proposal.frames[0], 'a proposal').to;
    // The grant and the claim of `a` share a commit.
    for (const { frames } of [granter === tx.voter ? toVoter : toOther, proposal])
      for (const { to, header, messages } of frames)
        for (const each of messages) world.deliver(to, header, each);
    world.run(STEP_MS);
    expect(world.isSyncing(granter)).toBe(true);
    world.cutPower(granter);
    world.start(granter);
    tx.alone('a').result(write);
    tx.alone('b').written('q', increment(10), PATIENT);
    world.heal();
    expect(tx.swept(sweep)).toEqual([0, 10]);
  });

  it('a lead that has restarted does not decline what its earlier boot has staged', () => {
    const tx = new JointStory();
    const { world } = tx;
    const sweep = world.tap({ kind: 'sweepIntents' }, 'drop');
    const proposal = world.tap({ from: 'p', kind: 'proposeAll' }, 'watch');
    const reply = world.tap({ kind: 'proposeAllReply', times: 1 }, 'drop');
    world.tap({ from: 'p', kind: 'proposeStep' }, 'drop');
    const call = tx.send('p', BOTH, PATIENT);
    tx.reach(reply);
    world.freeze('p');
    world.restart(tx.lead);
    world.run(500);
    world.sendAsCoordinator(tx.lead, { ...coordinatorHeartbeat(0), capabilities: ALL_CAPABILITIES });
    world.run(STEP_MS);
    proposal.replay();
    world.run(STEP_MS);
    world.thaw('p');
    expect(tx.result(call)).toMatchObject({ failure: { outcome: 'unknown' } });
    expect(tx.swept(sweep)).toEqual([1, 1]);
  });

  it('a transaction that has been dropped still gets a clear refusal', () => {
    const tx = new JointStory();
    const once = { idempotencyKey: 'once' };
    tx.without(tx.lead, () => {
      tx.committed('q', { a: increment(), b: increment(5) }, once);
      tx.world.run(STEP_MS);
    });
    expect(outcomeOf(tx.result(tx.send('p', BOTH, once)))).toBe('idempotency_mismatch');
  });

  it("a transaction whose lead's reply is lost commits once, and is no replay", () => {
    const tx = new JointStory();
    tx.world.tap({ kind: 'proposeAllReply' }, 'drop');
    expect(tx.committed('p', BOTH)).toMatchObject({ isReplay: false, counters: [1, 1] });
  });

  it('a voter that may have forgotten a promise stores no key', () => {
    const tx = new JointStory();
    const { toVoter, sweep } = tx.stage();
    tx.world.crash('p');
    tx.without(tx.lead, () => tx.alone('b').written('q', increment(10)));
    tx.story.corrupt(tx.voter, 'rows', tx.key('b'));
    toVoter.release();
    tx.world.run(STEP_MS);
    expect(tx.alone('a').holds(tx.voter)).toBe(0);
    expect(tx.swept(sweep)).toEqual([0, 10]);
  });

  it("a transaction is dropped whole if one of the lead's staged rows is corrupt", () => {
    const tx = new JointStory();
    const { toVoter, sweep } = tx.stage();
    tx.world.crash('p');
    tx.story.corrupt(tx.lead, 'rows', tx.key('b'));
    expect(keysOfStagedIntents(tx.world.store(tx.lead))).toBeUndefined();
    expect(tx.swept(sweep)).toEqual([0, 0]);
    toVoter.release();
    expect(tx.swept(sweep)).toEqual([0, 0]);
  });

  it('a coordinator of 0.7.0 ends joint commits, and is not asked to settle what is left', () => {
    const tx = new JointStory();
    const { world } = tx;
    const { sweep } = tx.stage();
    world.crash('p');
    const heartbeat = { ...coordinatorHeartbeat(0), capabilities: ALL_CAPABILITIES };
    world.sendAsCoordinator(tx.lead, heartbeat);
    const staged = world.tap({ kind: 'voteAll' }, 'watch');
    // This coordinator still has the lead's earlier report.
    tx.committed('q', { c: put(1), d: put(1) });
    const proposals = world.tap({ kind: 'proposeAll' }, 'watch');
    for (let second = 0; second < 12; second++) {
      world.sendAsCoordinator(tx.lead, heartbeat);
      world.run(1_000);
    }
    tx.committed('q', { c: put(2), d: put(2) });
    expect([staged.seen, proposals.seen]).toEqual([0, 0]);
    expect(new Set(sweep.frames.map(({ to }) => to))).toEqual(new Set(['q', 'r']));
    expect(tx.swept(sweep)).toEqual([1, 1]);
    world.run(3_000);
    tx.committed('q', BOTH);
    expect(proposals.seen).toBeGreaterThan(0);
  });

  it('a transaction whose client has gone is not proposed again after its claims', () => {
    const tx = new JointStory();
    const client = { isDisconnected: false };
    const votes = tx.world.tap({ kind: 'voteAll' }, 'hold');
    const call = tx.send('p', { c: put(1), d: put(1) }, { client });
    tx.reach(votes);
    client.isDisconnected = true;
    votes.release();
    expect(tx.result(call).kind).toBe('failed');
    expect(tx.read('q', 'c', 'd')).toEqual(['absent', 'absent']);
  });
});

// @rule 64
describe('a staged intent', () => {
  it('counts as applied once the client has its response, also for a get without the voter', () => {
    const tx = new JointStory();
    const { call, toVoter } = tx.stage();
    tx.world.tap({ from: 'p', to: tx.lead, kind: 'voteAll' }, 'drop');
    toVoter.release();
    expect(outcomeOf(tx.result(call))).toBe('committed');
    expect(tx.without(tx.voter, () => tx.alone('a').read('q'))).toBe(1);
    expect(tx.intents()).toEqual(['a', 'b']);
  });

  it('is ignored by a get if a rival has taken the other key', () => {
    const tx = new JointStory();
    const { sweep } = tx.stage();
    tx.world.crash('p');
    tx.without(tx.lead, () => tx.alone('b').written('q', put(10)));
    expect(tx.without(tx.voter, () => tx.alone('a').read('r'))).toBe(0);
    expect(tx.intents()).toContain('a');
    expect(tx.swept(sweep)).toEqual([0, 10]);
  });

  it('is applied if a voter has granted it, although the other key has been overwritten since', () => {
    const tx = new JointStory();
    const { toVoter, sweep } = tx.stage();
    tx.world.crash('p');
    toVoter.release();
    tx.world.run(STEP_MS);
    tx.without(tx.lead, () => tx.alone('b').written('q', increment(10)));
    tx.world.crash(tx.voter);
    expect(tx.alone('a').read('r')).toBe(1);
    expect(tx.swept(sweep)).toEqual([1, 11]);
  });

  it('is applied by the next settler if the first dies between two applies', () => {
    const tx = new JointStory();
    const sweep = tx.settleHalf();
    expect(tx.intents()).toEqual(['a']);
    expect(tx.swept(sweep)).toEqual([1, 1]);
  });

  it('cannot be granted any more once a settler has decided to drop it', () => {
    const tx = new JointStory();
    const { world } = tx;
    const { toVoter, sweep } = tx.stage();
    world.crash('p');
    const hidden = tx.hide(tx.lead, 'b');
    const drop = world.tap(tx.step('q', 'drop', 'a'), 'hold');
    tx.alone('a').send('q', increment(0), PATIENT);
    tx.reach(drop);
    toVoter.release();
    world.run(STEP_MS);
    tx.without(tx.voter, () => {
      drop.release();
      world.run(300);
    });
    hidden.stop();
    world.crash(tx.other);
    expect(tx.swept(sweep)).toEqual([0, 0]);
  });
});

// What joint commits cost, and that they have the results of two-phase commits.

import { Prng } from '@circlet/shared/prng.ts';
import { isReplicaRequest } from '@circlet/shared/protocol/message.ts';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { assert, describe, expect, it } from 'vitest';
import { contentOf } from '../../checks/atomic/stored.ts';
import { increment, put } from '../atomic/atomic-story.ts';
import { submit } from './calls.ts';
import { BOTH, JointStory, STEP_MS } from './joint-story.ts';
import { type Commands, outcomeOf, TransactionStory } from './transaction-story.ts';

/** Returns the kinds of the requests that coordinators send for `act`. Each has one reply. */
function requestsOf({ world }: TransactionStory, act: () => unknown) {
  const sent = world.tap({ where: isReplicaRequest }, 'watch');
  act();
  world.run(STEP_MS);
  sent.stop();
  return sent.frames.flatMap(({ messages }) => messages.filter(isReplicaRequest).map(({ kind }) => kind));
}

// @rule 63
describe('on three nodes', () => {
  it('a transaction takes one proposal and one round of votes, and leaves no intent', () => {
    const tx = new JointStory();
    expect(requestsOf(tx, () => tx.committed('q', BOTH))).toEqual([
      'proposeAll',
      'voteAll',
      'voteAll',
      'voteAll',
    ]);
    expect(tx.intents()).toEqual([]);
    expect(tx.world.storage.map((node) => tx.held(node))).toEqual([
      [1, 1],
      [1, 1],
      [1, 1],
    ]);
  });

  it.each(['a', 'b'])('a refusal by the key %s costs as much as one of a single write', (name) => {
    const tx = new JointStory();
    const refused = () => tx.result(tx.send('q', { ...BOTH, [name]: put(1, { condition: 'absent' }) }));
    expect(requestsOf(tx, refused)).toEqual(['proposeAll', 'voteAll', 'voteAll']);
    expect(refused()).toMatchObject({
      failure: { code: 'precondition_failed' },
      operation: name === 'a' ? 0 : 1,
    });
  });

  it('a single write of a key that a transaction has moved goes straight to its new lead', () => {
    const tx = new JointStory();
    for (const name of ['a', 'b'])
      expect(requestsOf(tx, () => tx.alone(name).written('p', increment()))).toEqual([
        'propose',
        'vote',
        'vote',
      ]);
  });

  it('different buckets have different leads, on which all coordinators agree', () => {
    const { world, story } = new JointStory();
    const leadsThrough = (via: string) =>
      Array.from({ length: 12 }, (_, bucket) => {
        const proposals = world.tap({ kind: 'proposeAll' }, 'watch');
        const commands = [via, 'shared'].map((name) => ({
          key: atomicKey(Buffer.from(`bucket-${bucket}`), Buffer.from(name)),
          command: increment(),
        }));
        submit(
          world,
          via,
          commands,
          { writer: undefined, atMs: story.wallMs, timeoutMs: 1_000 },
          () => undefined,
        );
        world.run(STEP_MS);
        return proposals.frames[0]?.to;
      });
    const leads = leadsThrough('p');
    expect(new Set(leads)).toEqual(new Set(world.storage));
    expect(leadsThrough('q')).toEqual(leads);
  });

  it('a large value takes two phases', () => {
    const tx = new JointStory();
    const large = { a: increment(), c: put('x'.repeat(100_000)) };
    expect(requestsOf(tx, () => tx.committed('p', large))).not.toContain('proposeAll');
    // This coordinator does not know that the row is large.
    expect(requestsOf(tx, () => tx.committed('q', { a: increment(), c: put(0) }))).not.toContain('voteAll');
    expect(tx.read('r', 'a', 'c')).toEqual([2, 0]);
  });
});

it('keys with different owners take two phases', () => {
  const tx = new TransactionStory({ commitsJointly: true, storage: 6 });
  const commands = Object.fromEntries(['a', 'b', 'c', 'd', 'e', 'f'].map((name) => [name, increment()]));
  expect(requestsOf(tx, () => tx.committed('p', commands))).not.toContain('proposeAll');
});

/** Runs random transactions one after the other, and returns all that clients see. ETags and revisions go by their order. */
function historyOf(seed: number, commitsJointly: boolean) {
  const tx = new TransactionStory({ commitsJointly, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  const random = new Prng(seed);
  const pick = <T>(...all: T[]) => all[random.u32() % all.length] as T;
  const joint = tx.world.tap({ kind: 'voteAll' }, 'watch');
  const names = ['a', 'b', 'c', 'd'];
  const etags: string[] = [];
  const numbered = (etag: string | undefined) =>
    etag && (etags.includes(etag) ? etags.indexOf(etag) : etags.push(etag) - 1);
  const history = [];
  let last: Commands = BOTH;
  let writer = 0;
  for (let i = 0; i < 80; i++) {
    const conditions = ['*', 'absent', etags.at(-1) ?? '*'];
    const terms = () => (random.next() < 0.4 ? { condition: pick(...conditions) } : {});
    const command = () =>
      pick<Commands[string]>(
        put(pick<number | string>(i, i, 'text'), { ...terms(), ...pick({}, { ttlSeconds: 2 }) }),
        increment(pick(1, -3), pick({}, {}, { min: 0 })),
        { kind: 'delete', ...terms() },
        { kind: 'check', condition: pick(...conditions) },
      );
    const isRepeat = random.next() < 0.15;
    if (!isRepeat) {
      const keys = names.filter(() => random.next() < 0.5);
      last = Object.fromEntries(pick(keys, keys.toReversed()).map((name) => [name, command()]));
      writer++;
    }
    if (Object.keys(last).length === 0) continue;
    const beganMs = tx.world.nowMs;
    const result = tx.result(tx.send(pick('p', 'q'), last, { idempotencyKey: `${writer}` }));
    const read = tx.result(tx.send('r', Object.fromEntries(names.map((name) => [name, undefined]))));
    assert(read.kind === 'read', 'the snapshot succeeds');
    history.push({
      outcome: outcomeOf(result),
      ...(result.kind === 'committed' && { ...result, etag: numbered(result.etag) }),
      ...(result.kind === 'failed' && {
        ...result,
        failure: { ...result.failure, etag: 'etag' in result.failure && numbered(result.failure.etag) },
      }),
      values: read.values.map(
        (value) => value && [contentOf(value.body), numbered(value.etag), value.revision, value.expiresAtMs],
      ),
    });
    // Both runs then see the same times, and so the same expiries.
    tx.world.run(beganMs + 700 - tx.world.nowMs);
  }
  return { history, jointVotes: joint.seen };
}

it.each([1, 2, 3])('joint and two-phase commits have the same results (seed %i)', (seed) => {
  const [joint, twoPhase] = [historyOf(seed, true), historyOf(seed, false)];
  expect(joint.history).toEqual(twoPhase.history);
  expect([joint.jointVotes > 100, twoPhase.jointVotes]).toEqual([true, 0]);
  expect(new Set(joint.history.map(({ outcome }) => outcome)).size).toBeGreaterThan(2);
});

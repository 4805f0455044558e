// If a client repeats a release, any coordinator gives it the first result, even if another client has the lock by then.
// @rule 47

import type { Grant } from '@circlet/coordinator/core/locks/contract.ts';
import { RELEASES_MAX } from '@circlet/coordinator/core/locks/releases.ts';
import { isQueueKey } from '@circlet/shared/atomic/lock-format.ts';
import { expect, it } from 'vitest';
import type { Match } from '../../world/tap.ts';
import { put } from '../atomic/atomic-story.ts';
import { LockStory, PROMPT_MS } from './lock-story.ts';

const RELEASES: Match = {
  kind: 'propose',
  where: (message) => message.kind === 'propose' && message.writer !== undefined,
};

function heldLock(ttlSeconds = 600) {
  const locks = new LockStory();
  return {
    locks,
    world: locks.world,
    owner: locks.granted(locks.acquire('p', 'owner', { ttlSeconds })),
    send: (via: string, { holder }: Grant) => locks.send(via, { kind: 'release', holder }),
    takeTurns: (count: number) => {
      for (let n = 0; n < count; n++) locks.release('q', locks.granted(locks.acquire('q', `n${n}`)));
    },
  };
}

it.each(['p', 'q'])('a release that is repeated through %s succeeds again at a free lock', (via) => {
  const { locks, owner } = heldLock();
  locks.release('p', owner);
  expect(locks.release(via, owner)).toBe('ended');
});

it.each(['p', 'q'])(
  'a repeated release succeeds after a handover to a waiter of %s, and spares it',
  (via) => {
    const { locks, owner } = heldLock();
    const waiter = locks.queue(via, 'waiter');
    locks.release('p', owner);
    const { token } = locks.granted(waiter);
    expect(locks.release('r', owner)).toBe('ended');
    expect(locks.holder()?.token).toBe(token);
  },
);

it('a repeated release succeeds until later releases have replaced its receipt, and is then left in doubt', () => {
  const { locks, owner, send, takeTurns } = heldLock();
  locks.release('p', owner);
  takeTurns(RELEASES_MAX - 1);
  expect(locks.release('r', owner)).toBe('ended');
  const late = locks.granted(locks.acquire('p', 'late'));
  locks.release('p', late);
  expect(locks.result(send('r', owner))).toEqual({ kind: 'lost', isFinal: false });
  takeTurns(RELEASES_MAX - 1);
  expect(locks.release('r', late)).toBe('ended');
});

it.each(['expired', 'overwritten'])('every release of a lock that was %s is refused for good', (how) => {
  const { locks, world, owner, send, takeTurns } = heldLock(2);
  if (how === 'overwritten') locks.stored('lock', put('data', { ttlSeconds: 1 }));
  world.run(2_500);
  takeTurns(2);
  for (const via of ['p', 'q'])
    expect(locks.result(send(via, owner))).toEqual({ kind: 'lost', isFinal: true });
});

it('two attempts at a release that each choose a waiter of their own grant the lock once', () => {
  const { locks, world, owner, send } = heldLock();
  // One contender waits through both coordinators, so each makes a holder for it.
  const waits = ['p', 'q'].map((via) => locks.queue(via, 'waiter'));
  const held = world.tap(RELEASES, 'hold');
  const releases = ['p', 'q'].map((via) => send(via, owner));
  world.until(() => held.seen === 2, PROMPT_MS);
  held.release();
  expect(releases.map((call) => locks.result(call)?.kind)).toEqual(['ended', 'ended']);
  const [one, other] = waits.map((call) => locks.granted(call).holder);
  expect(one).toBe(other);
});

it('a repeat whose coordinator hears of the release through its watch succeeds', () => {
  const { locks, world, owner: former, send } = heldLock();
  const [first, second] = [locks.queue('p', 'first'), locks.queue('p', 'second')];
  locks.queue('q', 'third');
  locks.release('p', former);
  const owner = locks.granted(first);
  // The repeat reads the key, which still has the owner, and then waits for the queue.
  const held = world.tap(
    { from: 'q', kind: 'read', where: (message) => message.kind === 'read' && isQueueKey(message.key) },
    'hold',
  );
  world.run(PROMPT_MS);
  const repeat = send('q', owner);
  world.run(20);
  locks.release('p', owner);
  locks.granted(second);
  world.run(50);
  held.release();
  expect(locks.result(repeat)?.kind).toBe('ended');
});

it('a release through a coordinator that has only watched the lock reads the receipts, and proposes once', () => {
  const { locks, world, owner } = heldLock();
  const first = locks.queue('p', 'first');
  locks.queue('q', 'second');
  locks.release('p', owner);
  world.run(PROMPT_MS);
  const proposals = world.tap(RELEASES, 'watch');
  expect(locks.release('q', locks.granted(first))).toBe('ended');
  expect(proposals.seen).toBe(1);
  expect(locks.release('r', owner)).toBe('ended');
});

it("a waiter takes its offer at once although its coordinator was reading the key for a release's repeat", () => {
  const { locks, world, owner: former, send } = heldLock();
  locks.release('p', former);
  const owner = locks.granted(locks.acquire('p', 'next'));
  const waiter = locks.queue('q', 'waiter');
  // With a recent view of the queue, the next repeat reads only the key.
  locks.release('q', former);
  world.run(10);
  // That read shows the owner, and ends after the watch has reported the offer.
  const held = world.tap({ to: 'q', kind: 'readReply' }, 'hold');
  const repeat = send('q', former);
  world.run(3);
  held.stop();
  locks.release('p', owner);
  world.run(10);
  held.release();
  expect(locks.result(repeat)?.kind).toBe('ended');
  expect(locks.result(waiter, 10)?.kind).toBe('granted');
});

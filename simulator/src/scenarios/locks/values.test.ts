// A lock shows the value of its present holder, and no other.
// @rule 47

import { expect, it } from 'vitest';
import { put } from '../atomic/atomic-story.ts';
import { LockStory, PROMPT_MS } from './lock-story.ts';

function heldLock() {
  const locks = new LockStory();
  const owner = locks.granted(locks.acquire('p', 'owner', { value: 'first' }));
  const renewal = (text?: string, sequence?: number) =>
    ({
      kind: 'renew',
      holder: owner.holder,
      ttlSeconds: 600,
      value: text === undefined ? undefined : { text, sequence },
    }) as const;
  return { locks, world: locks.world, owner, renewal };
}

it.each([
  ['p', 'next'],
  ['q', 'next'],
  ['p', undefined],
  ['q', undefined],
])('a waiter of %s with the value %s inherits no value', (via, value) => {
  const { locks, world, owner, renewal } = heldLock();
  const waiter = locks.acquire(via, 'waiter', { waitMs: 60_000, value });
  world.run(PROMPT_MS);
  locks.release('p', owner);
  const { token } = locks.granted(waiter);
  expect(locks.run('r', renewal('former', 9))).toBe('lost');
  expect(locks.holder()).toEqual({ token, value: value ?? '' });
});

it('an offer that its waiter has not taken shows no holder', () => {
  const { locks, world, owner } = heldLock();
  locks.queue('q', 'waiter');
  world.tap({ from: 'q' }, 'drop');
  locks.release('p', owner);
  expect(locks.stored('lock')).toHaveProperty('holder');
  expect(locks.holder()).toBeUndefined();
});

it('an offer lasts as long as the id of its waiter asks, because the waiter may rely on that', () => {
  const { locks, world, owner } = heldLock();
  const asksForTenMinutes = `${'a'.repeat(16)}00258`;
  locks.stored('queue', put({ [asksForTenMinutes]: locks.wallMs + 600_000 }));
  locks.release('p', owner);
  world.run(10_000);
  expect(locks.stored('lock')).toEqual({ holder: expect.stringContaining(asksForTenMinutes) });
});

it('neither a late renewal nor a repeated acquisition brings back an older value', () => {
  const { locks, world, owner, renewal } = heldLock();
  const held = world.tap({ from: 'q', kind: 'propose' }, 'hold');
  const late = locks.send('q', renewal('second', 1));
  world.until(() => held.seen > 0, PROMPT_MS);
  locks.run('p', renewal('third', 2));
  held.release();
  expect(locks.granted(late).value).toBe('third');
  locks.granted(locks.acquire('r', 'owner', { value: 'first' }));
  expect(locks.holder()).toEqual({ token: owner.token, value: 'third' });
});

it('a value without a number replaces any other, and a renewal without a value keeps it', () => {
  const { locks, renewal } = heldLock();
  for (const each of [renewal('numbered', 5), renewal('plain'), renewal(), renewal('numbered', 5)])
    locks.run('q', each);
  expect(locks.holder()?.value).toBe('plain');
});

it('a wait that ends in vain names the value that the holder has by then', () => {
  const { locks, owner, renewal } = heldLock();
  const waiter = locks.queue('q', 'waiter', 2_000);
  locks.run('p', renewal('second', 1));
  expect(locks.result(waiter)).toEqual({ kind: 'held', by: { token: owner.token, value: 'second' } });
});

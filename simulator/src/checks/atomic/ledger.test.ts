import { expect, it } from 'vitest';
import { atomicKeyNamed } from '../../scenarios/atomic-calls.ts';
import { Ticks } from './history.ts';
import { AtomicLedger } from './ledger.ts';

it('excuses only the keys that transactions have tied to a lost one', () => {
  const ticks = new Ticks();
  const ledger = (name: string) => new AtomicLedger(name, atomicKeyNamed(name), () => undefined, ticks);
  const [a, b, c, other] = [ledger('a'), ledger('b'), ledger('c'), ledger('other')];
  AtomicLedger.tie([a, b]);
  AtomicLedger.tie([b, c]);
  a.excuse('majority lost');
  expect([a, b, c, other].map(({ isIntact }) => isIntact)).toEqual([false, false, false, true]);
});

// @rule 54
import { expect, it } from 'vitest';
import { scopeOf } from '../atomic/scope.ts';
import { QueuePace } from './pace.ts';

it.each([
  ['begins if it would end in time', [300, 300], 490, false],
  ['is too late if it would not', [300, 300], 510, true],
  ['is not refused because of one pause', [10, 900], 700, false],
  ['does not count on one fast attempt', [300, 300, 10], 600, true],
  ['begins at any pace if it has hardly waited', [900, 900], 90, false],
])('a transaction with a timeout of 1 s %s', (_, attemptsMs, waitedMs, isTooLate) => {
  const pace = new QueuePace();
  for (const ms of attemptsMs) pace.recordAttempt(ms);
  expect(pace.isTooLate(scopeOf('internal', { atMs: 0, timeoutMs: 1_000 }, 0), waitedMs)).toBe(isTooLate);
});

it('attempts of other queues lower the pace, and never raise it', () => {
  const pace = new QueuePace();
  for (let i = 0; i < 2; i++) pace.recordAttempt(3_000);
  for (let i = 0; i < 30; i++) pace.recordOtherAttempt(200);
  for (let i = 0; i < 2; i++) pace.recordOtherAttempt(900);
  expect(pace.attemptMs).toBe(200);
});

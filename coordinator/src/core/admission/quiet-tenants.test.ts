// @rule 58

import { must } from '@circlet/shared/assert.ts';
import { expect, it } from 'vitest';
import { ANONYMOUS } from '../../auth/principal.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import { Admission } from './admission.ts';
import { QuietTenants } from './quiet-tenants.ts';

function setUp() {
  const [cycle, admission] = [{ nowMs: 0 }, new Admission()];
  const quiet = new QuietTenants(cycle as CoordinatorCycle, admission.places);
  let ids = 0;
  const send = (bucket: string, caller = ANONYMOUS.name) => {
    const request = { tenant: { caller, bucket }, places: 1, isForRegistry: false };
    const ticket = must(admission.admit(++ids, request), 'there is no limit');
    return { hasPassed: quiet.tryPass(ticket, 1), end: () => admission.release(ticket.id) };
  };
  return { cycle, quiet, send };
}

it('a lone request passes, and keeps the queues short for half a second', () => {
  const { cycle, quiet, send } = setUp();
  const lone = send('quiet');
  lone.end();
  cycle.nowMs = 499;
  expect([lone.hasPassed, quiet.needShortQueues]).toEqual([true, true]);
  cycle.nowMs = 500;
  expect(quiet.needShortQueues).toBe(false);
});

it('without tokens, a quiet bucket shortens the queues beside a busy one', () => {
  const { quiet, send } = setUp();
  for (let i = 0; i < 16; i++) send('busy');
  send('quiet').end();
  expect(quiet.needShortQueues).toBe(true);
});

it('the first request of a burst does not shorten the queues', () => {
  const { quiet, send } = setUp();
  const burst = Array.from({ length: 16 }, () => send('busy'));
  for (const { end } of burst) end();
  expect(burst.filter(({ hasPassed }) => hasPassed)).toHaveLength(1);
  expect(quiet.needShortQueues).toBe(false);
});

it('a flood over many buckets does not shorten the queues', () => {
  const { quiet, send } = setUp();
  const flood = Array.from({ length: 16 }, (_, i) => send(`bucket ${i}`));
  for (const { end } of flood) end();
  expect(flood.filter(({ hasPassed }) => hasPassed)).toHaveLength(8);
  expect(quiet.needShortQueues).toBe(false);
});

it.each([
  ['a rarely used bucket of a busy token', 'app', 'rare', 'app'],
  ['the renewal of a lock', 'app', 'busy', 'app\0'],
  ['a bucket that was busy a moment ago', ANONYMOUS.name, 'busy', ANONYMOUS.name],
])('%s passes, but does not shorten the queues', (_, floodsAs, bucket, caller) => {
  const { cycle, quiet, send } = setUp();
  for (const { end } of Array.from({ length: 16 }, () => send('busy', floodsAs))) end();
  cycle.nowMs = 600;
  const lone = send(bucket, caller);
  lone.end();
  expect([lone.hasPassed, quiet.needShortQueues]).toEqual([true, false]);
});

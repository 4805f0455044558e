import { expect, it } from 'vitest';
import type { Noticed } from './log.ts';
import { LogFloods } from './log-floods.ts';

const problem = (code: string, status: number, level: Noticed['level'] = 'info'): Noticed => ({
  level,
  event: 'http_problem',
  fields: { code, status },
});

function rig() {
  const clock = { ms: 0 };
  const floods = new LogFloods(() => clock.ms);
  const kept = (noticed: Noticed, times: number) =>
    Array.from({ length: times }, () => floods.thinned(noticed)).filter(({ level }) => level !== 'debug');
  return { clock, kept };
}

it.each<Noticed>([
  problem('overloaded', 429),
  problem('timeout', 504, 'warn'),
  { level: 'info', event: 'http_batch_problems', fields: { overloaded: 3 } },
  { level: 'warn', event: 'http_connection_dropped' },
])('a flood of $event logs 20 lines, then one a second that says how many were left out', (noticed) => {
  const { clock, kept } = rig();
  expect(kept(noticed, 1_000)).toEqual(Array.from({ length: 20 }, () => noticed));
  clock.ms += 1_000;
  expect(kept(noticed, 1_000)).toEqual([{ ...noticed, fields: { ...noticed.fields, suppressed: 980 } }]);
});

it('a flood of refusals hides no other problem, no mistake of a client and no alarm', () => {
  const { kept } = rig();
  kept(problem('overloaded', 429), 1_000);
  expect(kept(problem('quorum_unavailable', 503, 'warn'), 5)).toHaveLength(5);
  expect(kept(problem('bad_request', 400), 100)).toHaveLength(100);
  expect(kept(problem('internal', 500, 'alarm'), 100)).toHaveLength(100);
});

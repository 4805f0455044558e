import { expect, it } from 'vitest';
import type { LogEvent } from '../host/machine.ts';
import { Alarms, type Cause, lastingAlarms } from './alarms.ts';
import { EventLog } from './event-log.ts';

const CAUSE = { afterSeconds: 10, text: 'It is broken.' };
const LASTING = { name: 'broken', text: 'It is broken.', processes: ['a'] };

/** Processes that share one log of events, in virtual time. */
function cluster() {
  const events = new EventLog();
  const logged: LogEvent[] = [];
  const running = new Map<string, Alarms>();
  const state = { nowMs: 1e9, causes: [] as readonly Cause[] };
  const start = (name: string) =>
    running.set(
      name,
      new Alarms(name, events, (entry) => logged.push(entry), { broken: () => state.causes }),
    );
  const pass = (seconds: number, causes: readonly Cause[]) => {
    state.causes = causes;
    for (let i = 0; i < seconds; i++) {
      state.nowMs += 1_000;
      for (const alarms of running.values()) alarms.tick(state.nowMs);
    }
    return lastingAlarms(events, state.nowMs);
  };
  start('a');
  return { events, logged, running, state, start, pass };
}

it('an alarm is raised once when its cause has lasted, stays for hours, and ends with its cause', () => {
  const { logged, pass, running, events } = cluster();
  expect(pass(10, [CAUSE])).toEqual([]);
  expect(pass(1, [CAUSE])).toEqual([LASTING]);
  for (let i = 0; i < 200; i++) expect(pass(37, [CAUSE])).toEqual([LASTING]);
  expect(running.get('a')?.states.get('broken')).toBe(true);
  expect(pass(1, [])).toEqual([]);
  pass(600, []);
  expect(running.get('a')?.states.get('broken')).toBe(false);
  expect(logged).toEqual([
    { level: 'alarm', event: 'broken', fields: { reason: 'It is broken.' } },
    { level: 'info', event: 'alarm_ended', fields: { alarm: 'broken' } },
  ]);
  expect(events.events.filter(({ kind }) => kind === 'alarm_ended')).toHaveLength(1);
});

it('a cause that returns within a minute raises its alarm again', () => {
  const { pass } = cluster();
  pass(11, [CAUSE]);
  pass(1, []);
  expect(pass(10, [CAUSE])).toEqual([]);
  expect(pass(1, [CAUSE])).toEqual([LASTING]);
});

it('subjects that fail in turn, as the servers of a rollout do, raise no alarm', () => {
  const { logged, pass } = cluster();
  for (const subject of ['x', 'y', 'z', 'x']) pass(10, [{ ...CAUSE, subject }]);
  expect(logged).toEqual([]);
});

it('a process that was frozen does not count its pause', () => {
  const { pass, state } = cluster();
  pass(1, [CAUSE]);
  state.nowMs += 3_600_000;
  expect(pass(1, [CAUSE])).toEqual([]);
});

it('the alarm of a process that restarts ends at once, and that of one that is gone within 150 s', () => {
  const { pass, running, start } = cluster();
  start('b');
  expect(pass(11, [CAUSE])).toEqual([{ ...LASTING, processes: ['a', 'b'] }]);
  start('b');
  running.delete('a');
  expect(pass(1, [])).toEqual([LASTING]);
  expect(pass(149, [])).toEqual([]);
});

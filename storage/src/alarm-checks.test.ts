import { Alarms } from '@circlet/shared/diagnostics/alarms.ts';
import { EventLog } from '@circlet/shared/diagnostics/event-log.ts';
import { expect, it } from 'vitest';
import { alarmChecks } from './alarm-checks.ts';

it.each([
  { when: 'a drain would leave too few members', drainRefusal: { reason: 'no', isFinal: true }, seconds: 15 },
  {
    when: 'a drain waits for another change',
    drainRefusal: { reason: 'no', isFinal: false },
    seconds: 3_600,
  },
  { when: 'a new disk is not accepted', hasUnknownDisk: true, seconds: 60 },
])(
  'a node raises an alarm after $seconds s if $when',
  ({ drainRefusal, hasUnknownDisk = false, seconds }) => {
    const raised: string[] = [];
    const checks = alarmChecks('a', () => ({ drainRefusal, hasUnknownDisk, topology: undefined }));
    const alarms = new Alarms('a', new EventLog(), ({ event }) => raised.push(event), checks);
    for (let i = 0; i < seconds; i++) alarms.tick(0);
    expect(raised).toEqual([]);
    alarms.tick(0);
    expect(raised).toEqual([hasUnknownDisk ? 'disk_not_in_topology' : 'drain_refused']);
  },
);

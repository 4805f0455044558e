import { EventLog } from '@circlet/shared/diagnostics/event-log.ts';
import { expect, it } from 'vitest';
import { MemoryCluster, NODES } from '../../../testing/memory-port.ts';
import { EventRecorder, RECORDER_TICK_MS } from './recorder.ts';

it('a coordinator does not offer its events at every tick to nodes whose clocks make them keep others', async () => {
  const [own, theirs] = [new EventLog(), new EventLog()];
  const alarm = { level: 'alarm', event: 'backup_failed' } as const;
  own.recordAlarm('node-1', alarm, 0);
  for (let i = 1; i <= 6; i++) theirs.recordAlarm('node-1', alarm, i * 1e9);
  let offers = 0;
  const recorder = new EventRecorder({
    name: 'c',
    events: own,
    cluster: new MemoryCluster(),
    report: () => Promise.resolve({}),
    inquire: (_node, inquiry) => {
      if (inquiry.kind === 'eventsRequest' && inquiry.events.length > 0) {
        offers++;
        theirs.merge(inquiry.events, 7e9);
      }
      const { digest, events } = theirs;
      return Promise.resolve({ kind: 'eventsResponse', id: 1, digest, events, freeBytes: undefined });
    },
  });
  for (let tick = 0; tick < 10; tick++) await recorder.tick(tick * RECORDER_TICK_MS);
  expect(own.digest).not.toBe(theirs.digest);
  expect(offers).toBe(NODES.length);
});

it('a coordinator that was frozen does not record the nodes as silent, unless they stay so', async () => {
  const [events, cluster] = [new EventLog(), new MemoryCluster()];
  const recorder = new EventRecorder({
    name: 'c',
    events,
    cluster,
    report: () => Promise.resolve({}),
    inquire: () => Promise.resolve({ kind: 'noResponse', why: 'silent' }),
  });
  let nowMs = 0;
  const tick = async (times: number) => {
    for (let i = 0; i < times; i++) await recorder.tick((nowMs += RECORDER_TICK_MS));
  };
  await tick(3);
  nowMs += 15_000;
  cluster.status.clear();
  await tick(4);
  expect(events.events).toEqual([]);
  await tick(4);
  expect(events.events.filter(({ kind }) => kind === 'node_down')).toHaveLength(NODES.length);
});

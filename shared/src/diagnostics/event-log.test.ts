import { expect, it } from 'vitest';
import { type ClusterEvent, EVENTS_MAX } from '../protocol/operator-node/diagnostics.ts';
import { EventLog } from './event-log.ts';

const event = (atMs: number, process: string, kind: string): ClusterEvent => ({
  atMs,
  process,
  kind,
  topic: 'liveness',
  text: `${process} ${kind}`,
});

it("two coordinators' records of the same outages merge into one, in either order", () => {
  const [a, b] = [new EventLog(), new EventLog()];
  for (const [i, kind] of ['down', 'up', 'down'].entries()) {
    a.record(event(i * 5_000, 'n1', kind));
    b.record(event(i * 5_000 + 300, 'n1', kind));
  }
  const { events } = a;
  expect(events).toHaveLength(3);
  expect(a.digest === b.digest).toBe(false);
  a.merge(b.events, 0);
  b.merge(events, 0);
  expect(a.events).toEqual(events);
  expect(b.events).toEqual(events);
  expect(a.digest).toEqual(b.digest);
});

it("a flapping node displaces no other node's events", () => {
  const log = new EventLog();
  log.record(event(0, 'n1', 'down'));
  for (let i = 1; i <= 300; i++) log.record(event(i, 'n2', i % 2 === 0 ? 'up' : 'down'));
  expect(log.events.map(({ atMs }) => atMs)).toEqual([0, 295, 296, 297, 298, 299, 300]);
});

it('a repeated alarm is one event without its fields, which the failures of 255 nodes do not displace', () => {
  const log = new EventLog();
  for (const atMs of [0, 1])
    log.recordAlarm('n1', { level: 'alarm', event: 'backup_failed', fields: { reason: 'secret' } }, atMs);
  log.merge(
    Array.from({ length: 255 }, (_, i) => event(10 + i, `n${i}`, 'down')),
    0,
  );
  expect(log.events).toHaveLength(EVENTS_MAX);
  expect(log.events.slice(0, 2).map(({ text }) => text)).toEqual([
    'n1 raised the alarm backup_failed.',
    'n56 down',
  ]);
});

it('two starts of a node within a minute are two events', () => {
  const log = new EventLog();
  log.merge(
    [0, 0, 9_000].map((atMs) => event(atMs, 'n1', 'node_started')),
    0,
  );
  expect(log.events.map(({ atMs }) => atMs)).toEqual([0, 9_000]);
});

it.each([
  ['one node', () => 'n1'],
  ['many nodes', (i: number) => `n${i}`],
])('events of %s from a clock that ran ahead displace no later ones', (_title, nameOf) => {
  const log = new EventLog();
  const misdated = Array.from({ length: EVENTS_MAX }, (_, i) =>
    event(1e9 + i, nameOf(i), i % 2 === 0 ? 'up' : 'down'),
  );
  const present = event(5, 'n1', 'down');
  log.merge(misdated, 0);
  log.record(present);
  log.merge(misdated, 6);
  expect(log.last(present, 6)).toEqual(present);
});

import { expect, it } from 'vitest';
import { heartbeat, read, Rig } from '../../testing/host-rig.ts';

it('a commit group of slow events ends after 25 ms, and a queued heartbeat goes first in the next', () => {
  const rig = new Rig().started();
  rig.script = (event) => {
    if (event.kind === 'message' && event.message.kind === 'read') rig.nowMs += 15;
    return [];
  };
  rig.arrive(read(1), read(2), read(3), read(4), read(5), heartbeat(6));
  rig.settle();
  expect(rig.log.join(', ').split(', commit')).toEqual([
    'begin, handle read, handle read',
    ', begin, handle heartbeat, handle read, handle read',
    ', begin, handle read',
    '',
  ]);
});

it('a host that is behind answers a disk mark before the heartbeat that follows it', () => {
  const rig = new Rig().started();
  rig.script = () => {
    rig.nowMs += 30;
    return [];
  };
  rig.arrive(read(1), read(2));
  rig.arrive({ kind: 'diskMark', disk: 'a'.repeat(32), mark: undefined, checked: undefined }, heartbeat(2));
  rig.settle();
  expect(rig.log.filter((line) => line.startsWith('handle'))).toEqual(
    ['read', 'diskMark', 'heartbeat', 'read'].map((kind) => `handle ${kind}`),
  );
});

it('a host that is behind drops no rows that it has requested or granted', () => {
  const rows = (requestId: number) => ({
    kind: 'rowsResponse' as const,
    requestId,
    page: 0,
    pages: 1,
    more: false,
    entries: [],
  });
  const rig = new Rig().started();
  const handled = () => rig.log.filter((line) => line === 'handle rowsResponse').length;
  rig.script = () => {
    rig.nowMs += 30;
    return [];
  };
  rig.arrive(rows(0), rows(0));
  rig.defer();
  rig.arrive(rows(0), rows(0), rows(0), rows(7));
  rig.settle();
  expect(handled()).toBe(6);
  expect(rig.events()).toEqual([]);
});

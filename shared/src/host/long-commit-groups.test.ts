import { expect, it } from 'vitest';
import { heartbeat, read, Rig } from '../../testing/host-rig.ts';

it('a turn of slow events ends after 25 ms, and an echo behind them is handled first in the next', () => {
  const rig = new Rig().started();
  rig.script = (event) => {
    if (event.kind === 'message' && event.message.kind === 'read') rig.nowMs += 15;
    return [];
  };
  rig.arrive(read(1), read(2), read(3), read(4), read(5), heartbeat(6));
  rig.settle();
  expect(rig.log.join(', ').split(', commit')).toEqual([
    'begin, handle read, handle read',
    ', begin, handle echo, handle read, handle read',
    ', begin, handle read',
    '',
  ]);
});

it('a pod that is behind drops pushed repairs beyond two, but no requested rows, and takes all again once it has caught up', () => {
  const rows = (answers: number) => ({
    kind: 'rowsResponse' as const,
    requestId: answers,
    page: 0,
    pages: 1,
    more: false,
    entries: [],
  });
  const rig = new Rig().started();
  const handled = () => rig.log.filter((line) => line === 'handle rowsTold').length;
  rig.script = () => {
    rig.nowMs += 30;
    return [];
  };
  rig.arrive(rows(0), rows(0));
  rig.defer();
  rig.arrive(rows(0), rows(0), rows(0), rows(7));
  rig.settle();
  expect([handled(), rig.events()]).toEqual([4, ['repair_shed', 'repair_shed']]);

  rig.forget();
  rig.arrive(rows(0), rows(0), rows(0));
  rig.settle();
  expect([handled(), rig.events()]).toEqual([3, []]);
});

import { expect, it } from 'vitest';
import { echo, read, Rig } from './rig.case.ts';

it('a turn of slow events ends after 25 ms, and an echo behind them is handled first in the next', () => {
  const rig = new Rig().started();
  rig.script = (event) => {
    if (event.kind === 'message' && event.message.kind === 'read') rig.nowMs += 15;
    return [];
  };
  rig.arrive(read(1), read(2), read(3), read(4), read(5), echo(6));
  rig.settle();
  expect(rig.log.join(', ').split(', commit')).toEqual([
    'begin, handle read, handle read',
    ', begin, handle echo, handle read, handle read',
    ', begin, handle read',
    '',
  ]);
});

// Some rows of the table in ways-out.ts. The long tests have all of them.
// @rule 10, 38, 45

import { expect, it } from 'vitest';
import { Incident, tryEveryRequest } from './ways-out.ts';

const IDLE = { during: 'nothing', phase: 'idle' } as const;

it('a removal ends while clients write and a change of N is switching', async () => {
  const incident = await Incident.of({
    during: 'replicas 4',
    phase: 'switching',
    who: 'one',
    trouble: 'down',
  });
  incident.resume();
  await incident.commit('remove n2');
  expect(incident.endsByItself()).toBe(true);
  expect(await incident.finish()).toEqual([]);
});

it('a node joins while clients write to the keys of a full member, which may get no more data', async () => {
  const incident = await Incident.of({ ...IDLE, who: 'one', trouble: 'full' });
  expect(await incident.refusalOf('weight n2 2')).toMatch(/disks are full: n2\. .*join more nodes/);
  await incident.commit('join NEW');
  expect(incident.endsByItself()).toBe(true);
  expect(await incident.finish()).toEqual([]);
});

it.each(['down', 'read-only'] as const)(
  'with half of the members %s, every change is refused with a remedy that works',
  async (trouble) => {
    expect(await tryEveryRequest({ ...IDLE, who: 'half', trouble })).toEqual([]);
  },
);

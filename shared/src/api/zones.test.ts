import { planPlacement } from '../placement/planner.ts';
import { expect, it } from 'vitest';
import { unevenZones, zoneWithHalf } from './zones.ts';

/** One node for each letter, in the zone of that name. */
const nodesIn = (zones: string) =>
  zones.split('').map((zone, n) => ({ name: `n${n}`, zone, weight: 1, state: 'active' }));

it.each(['a', 'aab', 'aaaa', 'aabb', 'aaab', 'aaabb', 'aabc', 'aabbc', 'aabbcc', 'abcd', 'aabcd', 'aabbccd'])(
  'the zones %s are uneven exactly if the planner gives their nodes unequal shares',
  (zones) => {
    const nodes = nodesIn(zones);
    const owners = planPlacement(undefined, nodes, { vnodes: 64, replicas: 3 }).flat();
    const shares = nodes.map(({ name }) => owners.filter((owner) => owner === name).length);
    expect(unevenZones(nodes, 3) !== undefined).toBe(Math.max(...shares) - Math.min(...shares) > 1);
  },
);

it('a weight can even out a small zone, and a leaving node does not count', () => {
  const five = nodesIn('aabbc');
  const heavy = { zone: 'c', weight: 2, state: 'active' };
  expect(unevenZones([...five.slice(0, 4), heavy], 3)).toBeUndefined();
  expect(unevenZones([...five, { ...heavy, state: 'leaving' }], 3)).toContain('nodes (a: 2, b: 2, c: 1)');
  expect(unevenZones([...five, heavy], 3)).toContain('total weight (a: 2, b: 2, c: 3)');
});

it.each([
  ['aaabbc', 'Zone a holds 3 of the 6'],
  ['abbc', 'Zone b holds 2 of the 4'],
  ['aabb', 'Zone a holds 2 of the 4'],
  ['aabbc', undefined],
  ['aaa', undefined],
])('the warning of a zone with half of the members, for the zones %s, is %s', (zones, warning) => {
  const nodes = zones.split('').map((zone) => ({ zone, weight: 1, state: 'active' }));
  expect(zoneWithHalf(nodes)?.split(' members')[0]).toBe(warning);
});

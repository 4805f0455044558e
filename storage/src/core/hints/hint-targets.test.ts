import { NO_DISK, Ring } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { topologyOf } from '../../../testing/ring.ts';
import { addressOfHint } from './hint-tally.ts';
import { HintTargets } from './hint-targets.ts';

// @rule 45
describe('while a removed member has no heir', () => {
  const topology = topologyOf(['a', 'b', 'c', 'd']);
  const [removed, ...others] = new Ring(topology, DIGEST_KEY).owners(0);
  const fallback = topology.members.find(({ name }) => name !== removed && !others.includes(name))?.name;

  function targetsAt(holder = '', state: 'active' | 'leaving' = 'active') {
    const members = topology.members.map((each) => {
      if (each.name === removed) return { ...each, disk: NO_DISK };
      return each.name === holder ? { ...each, state } : each;
    });
    return new HintTargets(new Ring({ ...topology, members }, DIGEST_KEY), holder).of(
      addressOfHint(0, 0b001),
    );
  }

  it('a hint for a removed member without an heir stays with its holder', () => {
    expect(targetsAt(fallback)).toEqual([removed]);
  });

  it('its hint goes to the other owners if its holder leaves, or has become a replica', () => {
    expect(targetsAt(fallback, 'leaving')).toEqual(others);
    expect(targetsAt(others[0])).toEqual(others);
  });
});

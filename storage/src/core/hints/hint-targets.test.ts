import { NO_DISK, Ring } from '@circlet/shared/ring/topology.ts';
import { expect, it } from 'vitest';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { topologyOf } from '../../../testing/ring.ts';
import { addressOfHint } from './hint-tally.ts';
import { HintTargets } from './hint-targets.ts';

// @rule 45
it('a hint for a removed member without an heir is for the other owners', () => {
  const topology = topologyOf(['a', 'b', 'c', 'd']);
  const [removed, ...others] = new Ring(topology, DIGEST_KEY).owners(0);
  const members = topology.members.map((each) => (each.name === removed ? { ...each, disk: NO_DISK } : each));
  expect(new HintTargets(new Ring({ ...topology, members }, DIGEST_KEY)).of(addressOfHint(0, 0b001))).toEqual(
    others,
  );
});

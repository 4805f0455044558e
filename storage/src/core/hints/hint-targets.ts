import { type Ring, slotsIn } from '@circlet/shared/ring/topology.ts';
import { type HintAddress, partsOfAddress } from './hint-tally.ts';

/** The nodes that must get a hint in one topology (rules 6 and 38). */
export class HintTargets {
  private readonly ring: Ring;
  private readonly known = new Map<HintAddress, readonly string[]>();

  constructor(ring: Ring) {
    this.ring = ring;
  }

  readonly of = (address: HintAddress): readonly string[] => {
    let nodes = this.known.get(address);
    if (nodes === undefined) this.known.set(address, (nodes = this.find(address)));
    return nodes;
  };

  private find(address: HintAddress): readonly string[] {
    const { ring } = this;
    const { vnode, slots } = partsOfAddress(address);
    // A change of N renumbers and removes slots, so it is unknown who needs the write.
    const isForAll = ring.resize !== undefined || slots >= 2 ** ring.slots;
    if (isForAll && slots !== 0) return ring.writeReplicas(vnode);
    const [owners, transitionReplicas] = [ring.owners(vnode), ring.transitionReplicas(vnode)];
    return slotsIn(slots).flatMap((slot) =>
      [owners[slot], transitionReplicas[slot]].filter((name) => name !== undefined),
    );
  }
}

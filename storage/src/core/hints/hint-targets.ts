import { type Ring, slotsIn } from '@circlet/shared/ring/topology.ts';
import { type HintAddress, partsOfAddress } from './hint-tally.ts';

/** The nodes that must get a hint in one topology (rules 6, 38 and 45). */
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
    const isPresent = (name: string | undefined): name is string =>
      name !== undefined && !ring.isRemoved(name);
    const [owners, transitionReplicas] = [ring.owners(vnode), ring.transitionReplicas(vnode)];
    const bySlot = slotsIn(slots).map((slot) => [owners[slot], transitionReplicas[slot]].filter(isPresent));
    // The heir of a removed member's slot is not known yet, but will fetch from the other replicas (rule 45).
    const lacksNode = bySlot.some((nodes) => nodes.length === 0);
    return (isForAll || lacksNode) && slots !== 0
      ? ring.writeReplicas(vnode).filter(isPresent)
      : bySlot.flat();
  }
}

import { type Ring, slotsIn } from '@circlet/shared/ring/topology.ts';
import { type HintAddress, partsOfAddress } from './hint-tally.ts';

/** The nodes that must get the hints of one holder, in one topology (rules 6, 38 and 45). */
export class HintTargets {
  private readonly ring: Ring;
  private readonly holder: string;
  private readonly known = new Map<HintAddress, readonly string[]>();

  constructor(ring: Ring, holder: string) {
    this.ring = ring;
    this.holder = holder;
  }

  readonly of = (address: HintAddress): readonly string[] => {
    return this.known.getOrInsertComputed(address, () => this.find(address));
  };

  private find(address: HintAddress): readonly string[] {
    const { ring } = this;
    const { vnode, slots } = partsOfAddress(address);
    const isPresent = (name: string) => !ring.isRemoved(name);
    const everyReplica = slots === 0 ? [] : ring.writeReplicas(vnode).filter(isPresent);
    // A change of N renumbers and removes slots, so it is unknown who needs the write.
    if (ring.resize !== undefined || slots >= 2 ** ring.slots) return everyReplica;

    const nodesBySlot = slotsIn(slots).map((slot) =>
      [ring.owners(vnode)[slot], ring.transitionReplicas(vnode)[slot]].filter((name) => name !== undefined),
    );
    const lacksHeir = (nodes: readonly string[]) => !nodes.some(isPresent);
    if (nodesBySlot.some(lacksHeir) && this.wouldDelayMove(vnode)) return everyReplica;
    // A removed member acknowledges nothing, so its hint stays here until the slot has an heir.
    return nodesBySlot.flatMap((nodes) => (lacksHeir(nodes) ? nodes : nodes.filter(isPresent)));
  }

  /** Returns whether the move that must end before heirs are chosen could wait for this holder's hints. */
  private wouldDelayMove(vnode: number): boolean {
    const { ring, holder } = this;
    return ring.member(holder)?.state === 'leaving' || ring.slotOf(vnode, holder) >= 0;
  }
}

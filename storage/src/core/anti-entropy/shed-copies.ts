import { ROWS_REQUESTED_MAX } from '@circlet/shared/protocol/node-node/anti-entropy.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { type Cycle, toPeer } from '../effects.ts';
import { byOtherOwner } from './other-owners.ts';

/** The copies of writes that this node was too busy to store. Gossip calls it alive, so it must tell the other owners (rule 60). */
export class ShedCopies {
  private readonly prefixes = new Set<number>();

  add(prefix: number): void {
    if (this.prefixes.size < PREFIXES_MAX) this.prefixes.add(prefix);
  }

  report(cycle: Cycle, ring: Ring, self: string): void {
    for (const [owner, left] of byOtherOwner(ring, self, this.prefixes)) {
      while (left.length > 0) {
        const prefixes = left.splice(0, ROWS_REQUESTED_MAX);
        cycle.effects.push(toPeer(owner, { kind: 'rowsRequest', id: 0, prefixes, areShed: true }));
      }
    }
    this.prefixes.clear();
  }
}

/** More than a node receives between two reports. */
const PREFIXES_MAX = 65_536;

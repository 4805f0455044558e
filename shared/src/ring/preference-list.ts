import { must } from '../assert.ts';
import { md5 } from '../hash/md5.ts';
import type { Ring } from './topology.ts';

/**
 * The preference list of a vnode: its owners in slot order, then every other member in an order specific to
 * the vnode (Dynamo, SOSP'07 sections 4.3 and 4.6). The order is a hash of (vnode, name), so that a dead
 * node's load spreads over all others instead of one neighbour, and every coordinator picks the same
 * fallbacks.
 */
export interface PreferenceList {
  /** The nodes that serve reads, in slot order. */
  readonly owners: readonly string[];
  /** The owner that is tried first, both to lead a write and to return the full value. */
  readonly lead: string;
  /** For each slot, the node that also takes its writes while it moves. Empty when nothing moves. */
  readonly transitionReplicas: readonly (string | undefined)[];
  readonly fallbacks: readonly string[];
  /** The owners and transition replicas that an operator has removed (rule 45). Usually undefined. */
  readonly removed?: readonly string[] | undefined;
  /** While N changes: the other N, and its slots as a bit mask. A write needs a quorum of those too (rule 38). */
  readonly resize?: { readonly replicas: number; readonly slots: number } | undefined;
}

/** The preference lists of one ring, built on demand and cached. */
export class PreferenceLists {
  private readonly ring: Ring;
  private readonly lists = new Map<number, PreferenceList>();
  private readonly leads: readonly string[];

  constructor(ring: Ring) {
    this.ring = ring;
    this.leads = leadsOf(ring);
  }

  of(vnode: number): PreferenceList {
    return this.lists.getOrInsertComputed(vnode, () => this.build(vnode));
  }

  private build(vnode: number): PreferenceList {
    const { ring } = this;
    const { resize } = ring;
    const writeReplicas = ring.writeReplicas(vnode);
    const fallbacks = ring.topology.members
      // A joining member takes no hints: they would be lost if the join were cancelled.
      .filter(
        ({ name, state }) => state !== 'joining' && !writeReplicas.includes(name) && !ring.isRemoved(name),
      )
      .map(({ name, state }) => ({
        name,
        leaving: Number(state === 'leaving'),
        rank: md5(asciiBytes(`${vnode}/${name}`)),
      }))
      // Leaving members come last, so that they get as few hints as possible.
      .toSorted((a, b) => a.leaving - b.leaving || a.rank[0] - b.rank[0] || a.rank[1] - b.rank[1]);
    const removed = writeReplicas.filter((name) => ring.isRemoved(name));
    return {
      removed: removed.length === 0 ? undefined : removed,
      owners: ring.owners(vnode),
      lead: must(this.leads[vnode], 'a vnode has a lead'),
      transitionReplicas: ring.transitionReplicas(vnode),
      fallbacks: fallbacks.map(({ name }) => name),
      resize: resize && { replicas: resize.replicas, slots: must(resize.slots[vnode], 'a vnode has slots') },
    };
  }
}

/**
 * Returns the lead of each vnode. In a new cluster it is the owner in slot 0, and those are balanced. Later
 * they are not: owners keep their slots because hints refer to them, so a node that founded a cluster alone
 * keeps slot 0 of every vnode. Each vnode therefore picks the owner that so far leads the smallest fraction
 * of its vnodes.
 */
function leadsOf(ring: Ring): readonly string[] {
  const { owners, members } = ring.topology;
  const ownedCounts = members.map(() => 0);
  for (const row of owners) for (const i of row) ownedCounts[i] = (ownedCounts[i] ?? 0) + 1;
  const ledCounts = members.map(() => 0);
  const fractionWithOneMore = (i: number) => ((ledCounts[i] ?? 0) + 1) / (ownedCounts[i] ?? 1);
  return owners.map((row) => {
    const lead = row.reduce((best, i) => (fractionWithOneMore(i) < fractionWithOneMore(best) ? i : best));
    ledCounts[lead] = (ledCounts[lead] ?? 0) + 1;
    return must(members[lead], 'an owner is a member').name;
  });
}

function asciiBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (c) => c.charCodeAt(0));
}

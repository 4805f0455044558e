import { must } from '../assert.ts';
import { md5 } from '../hash/md5.ts';
import type { Ring } from './topology.ts';

/**
 * The preference list of a vnode: its owners in slot order, then every other member in an order of the vnode's own
 * (Dynamo, SOSP'07 sections 4.3 and 4.6). The order is a hash of (vnode, name), so that the load of a dead node
 * falls on all others and not on one neighbour, and so that every coordinator picks the same stand-ins.
 */
export interface PreferenceList {
  /** Those who are read, in slot order. */
  readonly owners: readonly string[];
  /** The owner that is asked first: to lead a write, and for a whole value. */
  readonly lead: string;
  /** By slot, whoever takes its writes too while it moves; empty when nothing does. */
  readonly transitionReplicas: readonly (string | undefined)[];
  readonly fallbacks: readonly string[];
}

export class PreferenceLists {
  private readonly ring: Ring;
  private readonly lists = new Map<number, PreferenceList>();
  private readonly leads: readonly string[];

  constructor(ring: Ring) {
    this.ring = ring;
    this.leads = leadsOf(ring);
  }

  of(vnode: number): PreferenceList {
    let list = this.lists.get(vnode);
    if (list === undefined) {
      list = this.build(vnode);
      this.lists.set(vnode, list);
    }
    return list;
  }

  private build(vnode: number): PreferenceList {
    const { ring } = this;
    const writeReplicas = ring.writeReplicas(vnode);
    const fallbacks = ring.topology.members
      // One that is on its way in takes no hints: when that is cancelled, they would go along.
      .filter(({ name, state }) => state !== 'joining' && !writeReplicas.includes(name))
      .map(({ name, state }) => ({
        name,
        goes: Number(state === 'leaving'),
        rank: md5(asciiBytes(`${vnode}/${name}`)),
      }))
      // Whoever is about to go is given no more hints than it must be.
      .toSorted((a, b) => a.goes - b.goes || a.rank[0] - b.rank[0] || a.rank[1] - b.rank[1]);
    return {
      owners: ring.owners(vnode),
      lead: must(this.leads[vnode], 'a vnode has a lead'),
      transitionReplicas: ring.transitionReplicas(vnode),
      fallbacks: fallbacks.map(({ name }) => name),
    };
  }
}

/**
 * By vnode. In a new cluster it is the owner in slot 0, and these are balanced. Later it cannot be: owners keep their slots, since
 * hints name them, so whoever founded a cluster alone has slot 0 of every vnode for good. Each vnode takes the owner that has the
 * smallest part of its vnodes to lead so far.
 */
function leadsOf(ring: Ring): readonly string[] {
  const { owners, members } = ring.topology;
  const kept = members.map(() => 0);
  for (const row of owners) for (const i of row) kept[i] = (kept[i] ?? 0) + 1;
  const led = members.map(() => 0);
  const partWithOneMore = (i: number) => ((led[i] ?? 0) + 1) / (kept[i] ?? 1);
  return owners.map((row) => {
    const lead = row.reduce((best, i) => (partWithOneMore(i) < partWithOneMore(best) ? i : best));
    led[lead] = (led[lead] ?? 0) + 1;
    return must(members[lead], 'an owner is a member').name;
  });
}

function asciiBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (c) => c.charCodeAt(0));
}

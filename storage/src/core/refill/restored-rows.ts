import { RESTORED_DISK, type Ring } from '@circlet/shared/ring/topology.ts';
import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import { originOf } from '../backup/pieces.ts';
import type { Step } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import { justBefore, type Store } from '../store/store.ts';
import { ThrottledScan } from './throttled-scan.ts';

/**
 * Sorts what a backup has brought into this store. The rows are states, and merging an old one undoes nothing, unless what it undoes
 * has been forgotten in a reap round since: then they are outdated, and go. But they may be all that is left of a write. So they go
 * only while an owner is there that was whole all the time, and has what they had; never when all owners had lost their disks since;
 * and nothing is vouched for before this node has been refilled from all other owners.
 *
 *     restored --calls to be taken back, as with an empty disk--> refilling, and says nothing
 *        --what is outdated is gone--> refilling --all is here--> active
 *
 * It may wait to be taken back as long as the pod lives whose name it has, and through any number of reap rounds. What is outdated
 * is judged when it is a member, for whom rounds wait.
 *
 * From the first topology that names the disk on, it is a disk like any other: when it is replaced, its rows are wanted no more.
 */
export class RestoredRows {
  private readonly name: string;
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly ring: Ring;
  /** Outdated vnodes of which there are rows here; found once, at the first look. */
  private outdated: readonly number[] | undefined;
  private dropping: ThrottledScan | undefined;
  /** Of what others are to have. */
  private owing: ThrottledScan | undefined;

  /** Whether the store has what a backup brought, and has been in no topology yet; or in one, and was not sorted since. */
  static areIn(store: Store, isMember: boolean): boolean {
    if (!store.disk.startsWith(RESTORED_DISK)) return false;
    const sorted = store.readMeta(SORTED)?.[0];
    return sorted === undefined || (isMember && sorted !== ALL);
  }

  constructor(name: string, store: Store, replicas: Replicas, ring: Ring) {
    this.name = name;
    this.store = store;
    this.replicas = replicas;
    this.ring = ring;
  }

  /** Whether nothing that is outdated is left: before that, no other node may be told of any row, nor any be written. */
  get areOfToday(): boolean {
    return this.store.readMeta(SORTED) !== undefined;
  }

  get areSorted(): boolean {
    return this.store.readMeta(SORTED)?.[0] === ALL;
  }

  /** Once a second, in a member. `isThere`: heard in this topology, and alive. */
  tick(step: Step, isThere: (name: string) => boolean): void {
    if (this.store.readOnly || this.areSorted) return;
    if (this.areOfToday) this.owe(step);
    else this.drop(isThere);
  }

  private drop(isThere: (name: string) => boolean): void {
    this.outdated ??= this.outdatedVnodes();
    const { outdated, ring } = this;
    // At each step anew: whoever was there may have died since, and its disk with it.
    if (!outdated.every((vnode) => this.wholeOwners(vnode).some(isThere))) return;
    this.dropping ??= new ThrottledScan(this.store, ring, (vnode) => outdated.includes(vnode));
    this.dropping.step((entries) => this.replicas.drop(entries));
    // It is written down: a later topology must not have dropped what came since.
    if (this.dropping.isDone) this.store.writeMeta(SORTED, Uint8Array.of(OF_TODAY));
  }

  private owe(step: Step): void {
    this.owing ??= new ThrottledScan(
      this.store,
      this.ring,
      (vnode) => this.ring.slotOf(vnode, this.name) < 0,
    );
    this.owing.step((entries) => this.replicas.convertToHints(step, entries));
    if (this.owing.isDone) this.store.writeMeta(SORTED, Uint8Array.of(ALL));
  }

  /**
   * A reap round has been since: what it took away is in these rows, perhaps, and would come back (rule 8). Where all owners had lost
   * their disks since, nobody knows any more what that was, nor anything else that these rows have.
   */
  private outdatedVnodes(): readonly number[] {
    const { ring, store } = this;
    const origin = originOf(store);
    if (origin?.incarnation !== ring.topology.generation) return [];
    return Array.from({ length: ring.vnodes }, (_, vnode) => vnode).filter(
      (vnode) =>
        origin.epoch < ring.reapEpochOf(vnode) && ring.lostIn(vnode) <= origin.epoch && this.hasRowsOf(vnode),
    );
  }

  private hasRowsOf(vnode: number): boolean {
    const [first, end] = prefixesOf(wholeVnode(vnode), this.ring.vnodes);
    const { entries } = this.store.scanWithin('rows', justBefore(first), { entries: 1, bytes: 1, end });
    return entries.length > 0;
  }

  private wholeOwners(vnode: number): readonly string[] {
    const { ring } = this;
    // Whoever was the owner until now has everything still.
    const isSwitching = ring.topology.move?.phase === 'switching';
    const owners = isSwitching ? ring.writeReplicas(vnode) : ring.owners(vnode);
    return owners.filter((owner) => owner !== this.name && ring.member(owner)?.state !== 'refilling');
  }
}

const SORTED = 'sorted';
const ALL = 1;
const OF_TODAY = 2;

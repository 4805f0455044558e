import { lacksData, RESTORED_DISK, type Ring } from '@circlet/shared/ring/topology.ts';
import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import { BEFORE_ALL_ROUNDS, MERGE_FOREIGN, originOf } from '../backup/restored-store.ts';
import type { Cycle } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import { justBefore, type Store } from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { ThrottledScan } from './throttled-scan.ts';

/**
 * Decides what happens to the rows of a store that was restored from a backup.
 *
 * Merging an old state is harmless unless a reap round has since pruned what superseded it. Rows from before
 * such a round are outdated and are dropped. They may also be the last copy of a write, so they are dropped
 * only while an owner that never lost its data is alive, and never if all owners have lost their disks since
 * the backup. The node is not authoritative until it has been refilled from all other owners.
 *
 *     restored --asks to replace its old disk--> refilling, exchanges no rows
 *        --outdated rows dropped--> refilling --refill complete--> active
 *
 * A restored node may wait to be accepted for as long as another process runs under its name, through any
 * number of reap rounds. So rows are judged only once the node is a member, because rounds wait for members.
 *
 * Once a topology names the disk, it is an ordinary disk: if it is replaced in turn, its rows are not used
 * again.
 */
export class RestoredRows {
  private readonly name: string;
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly ring: Ring;
  /** The outdated vnodes that have rows here. Computed once. */
  private outdated: readonly number[] | undefined;
  private dropping: ThrottledScan | undefined;
  /** Turns rows of vnodes that this node does not replicate into hints. */
  private hinting: ThrottledScan | undefined;

  /** Whether the store is as its restore left it, because it has not sorted its rows as a member. */
  static areUntouchedIn(store: Store): boolean {
    return store.disk.startsWith(RESTORED_DISK) && store.readMeta(SORTED)?.[0] === undefined;
  }

  /** Whether a member's store has restored rows that it must still drop or turn into hints. */
  static areUnsortedIn(store: Store): boolean {
    return store.disk.startsWith(RESTORED_DISK) && store.readMeta(SORTED)?.[0] !== ALL;
  }

  constructor(name: string, store: Store, replicas: Replicas, ring: Ring) {
    this.name = name;
    this.store = store;
    this.replicas = replicas;
    this.ring = ring;
  }

  /** Whether all outdated rows are gone. Until then the node must neither send nor write any row. */
  get areCurrent(): boolean {
    return this.store.readMeta(SORTED) !== undefined;
  }

  /** Whether the restored rows of other nodes' vnodes have all become hints as well. */
  get allowsRefillToEnd(): boolean {
    return this.store.readMeta(SORTED)?.[0] === ALL;
  }

  get progress(): number {
    return (this.areCurrent ? this.hinting : this.dropping)?.progress ?? 0;
  }

  /** The kind of work that is left, if any. */
  get pending(): 'drop' | 'hint' | undefined {
    if (this.allowsRefillToEnd) return undefined;
    return this.areCurrent ? 'hint' : 'drop';
  }

  /** `isThere` is true for a peer that is alive and was heard in this topology. */
  runSlice(cycle: Cycle, size: SliceSize, isThere: (name: string) => boolean): Work | undefined {
    if (this.store.readOnly) return undefined;
    return this.areCurrent ? this.convertToHints(cycle, size) : this.drop(size, isThere);
  }

  private drop(size: SliceSize, isThere: (name: string) => boolean): Work | undefined {
    this.outdated ??= this.outdatedVnodes();
    const { outdated, ring } = this;
    // Check in every cycle, because an owner that was alive may since have died with its disk.
    if (!outdated.every((vnode) => this.intactOwners(vnode).some(isThere))) return undefined;
    this.dropping ??= new ThrottledScan(this.store, ring, (vnode) => outdated.includes(vnode));
    const work = this.dropping.runSlice(size, (entries) => this.replicas.drop(entries));
    // Persist this, so that a later topology does not drop rows that were written since.
    if (this.dropping.isDone) this.store.writeMeta(SORTED, Uint8Array.of(CURRENT));
    return work;
  }

  private convertToHints(cycle: Cycle, size: SliceSize): Work | undefined {
    this.hinting ??= new ThrottledScan(
      this.store,
      this.ring,
      (vnode) => this.ring.slotOf(vnode, this.name) < 0,
    );
    const work = this.hinting.runSlice(size, (entries) => this.replicas.convertToHints(cycle, entries));
    if (this.hinting.isDone) this.store.writeMeta(SORTED, Uint8Array.of(ALL));
    return work;
  }

  /**
   * Returns the vnodes that had a reap round after the backup, whose rows could resurrect deleted data (rule
   * 8). A vnode whose owners have all lost their disks since is excluded, because the backup is then the only
   * copy.
   */
  private outdatedVnodes(): readonly number[] {
    const { ring, store } = this;
    const origin = originOf(store);
    if (origin === undefined) return [];
    const isForeign = origin.generation !== ring.topology.generation;
    // Such rows belong here only at a founding, or on the operator's request. Otherwise the disk has gone back to
    // before it dropped them (rule 40), or to before it signed as a founder, when they may be the last copy.
    const isUnwanted =
      isForeign && store.readMeta('signature') === undefined && store.readMeta(MERGE_FOREIGN) === undefined;
    // Another generation counted its own epochs.
    const isComparable = !isForeign || origin.epoch === BEFORE_ALL_ROUNDS;
    const isOutdated = (vnode: number): boolean =>
      (isUnwanted && this.intactOwners(vnode).length > 0) ||
      (isComparable && origin.epoch < ring.reapEpochOf(vnode) && ring.lostIn(vnode) <= origin.epoch);
    return Array.from({ length: ring.vnodes }, (_, vnode) => vnode).filter(
      (vnode) => isOutdated(vnode) && this.mayHaveRowsOf(vnode),
    );
  }

  private mayHaveRowsOf(vnode: number): boolean {
    const [first, end] = prefixesOf(wholeVnode(vnode), this.ring.vnodes);
    const { entries, isAll } = this.store.scanWithin('rows', justBefore(first), {
      entries: 1,
      bytes: 1,
      end,
    });
    return entries.length > 0 || !isAll;
  }

  private intactOwners(vnode: number): readonly string[] {
    const { ring } = this;
    // While a move is switching, the previous owner still has everything.
    const isSwitching = ring.topology.move?.phase === 'switching';
    const owners = isSwitching ? ring.writeReplicas(vnode) : ring.owners(vnode);
    return owners.filter((owner) => owner !== this.name && !lacksData(ring.member(owner)));
  }
}

const SORTED = 'sorted';
const ALL = 1;
const CURRENT = 2;

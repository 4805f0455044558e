import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Cycle } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { ThrottledScan } from './throttled-scan.ts';

/**
 * Deletes the rows of vnodes that this node no longer replicates. That is safe because either the new owner
 * has fetched them twice ({@link sourcesOf}), or this node never served reads from them. It pauses for a
 * cluster backup, in which the new owner may have copied a key before the row arrived (rule 32).
 */
export class RangeCleanup {
  /** Unlike restored rows, these rows are already on their owners. */
  readonly allowsRefillToEnd = true;
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly scan: ThrottledScan;
  private readonly backup: { readonly isHolding: boolean };

  constructor(name: string, store: Store, replicas: Replicas, ring: Ring, backup: RangeCleanup['backup']) {
    this.backup = backup;
    this.store = store;
    this.replicas = replicas;
    this.scan = new ThrottledScan(store, ring, (vnode) => ring.slotOf(vnode, name) < 0);
  }

  get progress(): number {
    return this.scan.progress;
  }

  /** The kind of work that is left, if any. */
  get pending(): 'drop' | undefined {
    return this.scan.isDone ? undefined : 'drop';
  }

  runSlice(_step: Cycle, size: SliceSize): Work | undefined {
    return this.isPaused ? undefined : this.scan.runSlice(size, (entries) => this.replicas.drop(entries));
  }

  private get isPaused(): boolean {
    return this.store.readOnly || this.backup.isHolding;
  }
}

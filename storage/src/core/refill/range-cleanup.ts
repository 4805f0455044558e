import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import { ThrottledScan } from './throttled-scan.ts';

/**
 * Deletes the rows of vnodes that this node no longer replicates. That is safe because either the new owner
 * has fetched them twice ({@link sourcesOf}), or this node never served reads from them.
 */
export class RangeCleanup {
  /** Unlike restored rows, these rows are already on their owners. */
  readonly allowsRefillToEnd = true;
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly scan: ThrottledScan;

  constructor(name: string, store: Store, replicas: Replicas, ring: Ring) {
    this.store = store;
    this.replicas = replicas;
    this.scan = new ThrottledScan(store, ring, (vnode) => ring.slotOf(vnode, name) < 0);
  }

  /** Runs once a second. */
  tick(): void {
    if (!this.store.readOnly) this.scan.runSlice((entries) => this.replicas.drop(entries));
  }
}

import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import { ThrottledScan } from './throttled-scan.ts';

/**
 * Drops the rows of vnodes that this node keeps no more. The owner that came in its place has asked for all of them twice
 * ({@link sourcesOf}), or they were never read here.
 */
export class RangeCleanup {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly clearing: ThrottledScan;

  constructor(name: string, store: Store, replicas: Replicas, ring: Ring) {
    this.store = store;
    this.replicas = replicas;
    this.clearing = new ThrottledScan(store, ring, (vnode) => ring.slotOf(vnode, name) < 0);
  }

  /** Once a second. */
  tick(): void {
    if (!this.store.readOnly) this.clearing.step((entries) => this.replicas.drop(entries));
  }
}

import type { Ring } from '@circlet/shared/ring/topology.ts';
import { after, type Step } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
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

  /** Runs once a second, and spreads that second's deletions over it so that requests wait little. */
  tick(step: Step): void {
    this.runSlice();
    if (this.scan.isDone || this.isPaused) return;
    for (let slice = 1; slice < SLICES_PER_SECOND; slice++)
      step.effects.push(after((slice * 1000) / SLICES_PER_SECOND, { kind: 'cleanup' }));
  }

  runSlice(): void {
    if (!this.isPaused) this.scan.runSlice((entries) => this.replicas.drop(entries), 1 / SLICES_PER_SECOND);
  }

  private get isPaused(): boolean {
    return this.store.readOnly || this.backup.isHolding;
  }
}

const SLICES_PER_SECOND = 20;

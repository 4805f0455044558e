import type { Ring } from '@circlet/shared/ring/topology.ts';
import { log, type Cycle } from '../effects.ts';
import { RestoredRows } from '../refill/restored-rows.ts';
import { ThrottledScan } from '../refill/throttled-scan.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import type { Runner } from '../background/runner.ts';
import { MERGE_FOREIGN, originOf, setOrigin } from './restored-store.ts';

/** Returns whether a store that is not yet a member was restored from a backup of another generation. */
export function hasForeignRows(store: Store, generation: string): boolean {
  if (!RestoredRows.areUntouchedIn(store) || store.readMeta(MERGE_FOREIGN) !== undefined) return false;
  return originOf(store)?.generation !== generation;
}

/**
 * Empties a restored store before it asks to enter a running cluster of another generation (rule 40). The rows of a
 * drill descend from those of the original cluster, so a merge would let the drill's writes and deletes win.
 */
export class ForeignRows {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly runner: Runner;
  private dropping: ThrottledScan | undefined;

  constructor(store: Store, replicas: Replicas, runner: Runner) {
    this.store = store;
    this.replicas = replicas;
    this.runner = runner;
  }

  /** Runs once a second while the store has such rows. */
  drop(cycle: Cycle, ring: Ring): void {
    const { store, replicas, runner } = this;
    if (store.readOnly) return;
    const dropping = (this.dropping ??= new ThrottledScan(store, ring, () => true));
    if (!dropping.isDone) {
      runner.repeat(cycle, 'cleanup', (_, size) =>
        store.readOnly ? undefined : dropping.runSlice(size, (entries) => replicas.drop(entries)),
      );
      return;
    }
    const { generation, epoch } = ring.topology;
    setOrigin(store, { generation, epoch });
    const reason =
      'the restored backup is from another incarnation than the running cluster, so the node refills instead';
    cycle.effects.push(log('warn', 'foreign_rows_dropped', { reason }));
  }
}

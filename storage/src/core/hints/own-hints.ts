import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Cycle } from '../effects.ts';
import type { HintLedger } from './hint-ledger.ts';
import type { Replicas } from '../replica/replicas.ts';
import { decodeRow } from '../store/row.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { partsOfRow } from '../transfer/state-parts.ts';
import type { Entry, Store } from '../store/store.ts';
import { ThrottledScan } from '../refill/throttled-scan.ts';

/**
 * Merges the hints that this node holds for vnodes it has since been assigned into its own rows, before reads
 * switch to it. An owner is read only from its rows, and this node may have the only copy of a write (rule
 * 7).
 */
export class OwnHints {
  private readonly name: string;
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly hints: HintLedger;
  private readonly scan: ThrottledScan;

  constructor(name: string, store: Store, replicas: Replicas, hints: HintLedger, ring: Ring) {
    this.name = name;
    this.store = store;
    this.replicas = replicas;
    this.hints = hints;
    this.scan = new ThrottledScan(store, ring, (vnode) => ring.slotOf(vnode, name) >= 0, 'hints');
  }

  /** Whether the scan has passed all vnodes. */
  get isScanned(): boolean {
    return this.scan.isDone;
  }

  get isDone(): boolean {
    return this.scan.isDone || this.hints.held === 0;
  }

  runSlice(cycle: Cycle, size: SliceSize): Work | undefined {
    if (this.store.readOnly) return undefined;
    return this.scan.runSlice(size, (entries) => {
      for (const entry of entries) this.mergeHint(cycle, entry);
    });
  }

  /** Merges one hint. The hint stays for its other targets. */
  private mergeHint(cycle: Cycle, entry: Entry): void {
    if (entry.kind === 'corrupt') return;
    const { key } = entry.at;
    const row = decodeRow(entry.value);
    const parts = partsOfRow(key, row);
    const merged = this.replicas.mergeFromPeer(cycle, this.name, parts);
    if (merged?.length === parts.length) this.hints.markDelivered(this.name, key, row.digest);
  }
}

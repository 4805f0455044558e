import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Step } from '../effects.ts';
import type { HintLedger } from './hint-ledger.ts';
import type { Replicas } from '../replica/replicas.ts';
import { decodeRow } from '../store/row.ts';
import { partsOfRow } from '../transfer/state-parts.ts';
import type { Entry, Store } from '../store/store.ts';
import { ThrottledScan } from '../refill/throttled-scan.ts';

/**
 * What this node holds for others of vnodes that have come to it goes into its own rows too, before it is read there: an owner is
 * asked for its rows and for nothing else, and it may be the only one that has a write (protocol.md, rule 7).
 */
export class OwnHints {
  private readonly name: string;
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly hints: HintLedger;
  private readonly clearing: ThrottledScan;

  constructor(name: string, store: Store, replicas: Replicas, hints: HintLedger, ring: Ring) {
    this.name = name;
    this.store = store;
    this.replicas = replicas;
    this.hints = hints;
    this.clearing = new ThrottledScan(store, ring, (vnode) => ring.slotOf(vnode, name) >= 0, 'hints');
  }

  get areTaken(): boolean {
    return this.clearing.isDone || this.hints.held === 0;
  }

  /** Once a second. */
  tick(step: Step): void {
    if (this.store.readOnly) return;
    this.clearing.step((entries) => {
      for (const entry of entries) this.take(step, entry);
    }, MERGING_SHARE);
  }

  /** The hint stays for whoever else is owed it. */
  private take(step: Step, entry: Entry): void {
    if (entry.kind === 'corrupt') return;
    const { key } = entry.at;
    const row = decodeRow(entry.value);
    const parts = partsOfRow(key, row);
    const taken = this.replicas.mergeFromPeer(step, this.name, parts);
    if (taken?.length === parts.length) this.hints.discharge(this.name, key, row.digest);
  }
}

/** To merge a state takes some four times as long as to drop one: 190 ms for 2,000 of 1 KB. */
const MERGING_SHARE = 1 / 4;

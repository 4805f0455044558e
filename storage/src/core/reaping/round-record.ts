import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { type Store, StoreOutdated } from '../store/store.ts';
import { passed } from './pruner.ts';

/**
 * The last reap round that this disk had a part in. A round ends only when every member has said what it had, and is down in the
 * topology before anything is taken away. So a disk that meets one which it knows nothing of, and was a member all the time, has
 * been put back as it was before: it still has what all others were free to forget, and would bring it back (rule 8).
 *
 * Where each key has one copy, there are no others: an older copy is all that there is, and is gone on with.
 */
export class ReapMemory {
  private readonly store: Store;
  private readonly name: string;

  constructor(store: Store, name: string) {
    this.store = store;
    this.name = name;
  }

  /** Before `ring` is adopted. Throws {@link StoreOutdated}. */
  check(before: Ring | undefined, ring: Ring): void {
    if (!this.isMemberOf(ring)) return;
    const known = lastRound(this.store);
    if (this.isMemberOf(before) && ring.topology.replicas > 1) {
      if (ring.lastReapEpoch > known)
        throw new StoreOutdated(
          'the store is an older copy of itself: deletions that the cluster has forgotten since are not in it',
        );
    } else if (ring.lastReapEpoch !== known) {
      // It had no part in what was before, or nobody else had: nothing is to be remembered of it, and nothing to be folded.
      this.remember(ring.lastReapEpoch);
      passed(this.store, ring.lastReapEpoch);
    }
  }

  remember(cut: number): void {
    const writer = new Writer();
    writer.varint(cut);
    this.store.writeMeta(RECORD, writer.finish());
  }

  private isMemberOf(ring: Ring | undefined): boolean {
    return ring?.member(this.name)?.disk === this.store.disk;
  }
}

/** The epoch that began the last round of which the store remembers its part; 0 when there was none. */
export function lastRound(store: Store): number {
  const record = store.readMeta(RECORD);
  return record === undefined ? 0 : new Reader(record).varint();
}

const RECORD = 'last-reap';

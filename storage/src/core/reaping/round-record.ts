import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { type Store, StoreOutdated } from '../store/store.ts';
import { markPassComplete } from './pruner.ts';

/**
 * The durable record of the last reap round in which this disk took part. It detects a reattached old copy of
 * the disk.
 *
 * A round completes only after every member has reported, and the topology records it before anything is
 * removed. So if a disk that has been a member throughout learns of a completed round that it has no record
 * of, the disk must be an older copy of itself. It may hold values whose tombstones the other owners have
 * removed, and would resurrect them (rule 8).
 *
 * With one replica per key there are no other owners. The older copy is all that is left, so the node keeps
 * using it.
 */
export class RoundRecord {
  private readonly store: Store;
  private readonly name: string;

  constructor(store: Store, name: string) {
    this.store = store;
    this.name = name;
  }

  /**
   * Throws {@link StoreOutdated} if the disk has missed a round. Call it before adopting `ring`; `before` is
   * the current ring.
   */
  check(before: Ring | undefined, ring: Ring): void {
    if (!this.isMemberOf(ring)) return;
    const known = lastRound(this.store);
    const { replicas, move } = ring.topology;
    // While N falls to 1, the former owners still supply the remaining one (rule 38).
    const hasOtherCopies = replicas > 1 || (move?.phase === 'switching' && move.resize !== undefined);
    if (this.isMemberOf(before) && hasOtherCopies) {
      if (ring.lastReapEpoch > known)
        throw new StoreOutdated(
          'the store is an older copy of itself: it lacks deletions that the cluster has since reaped',
        );
    } else if (ring.lastReapEpoch !== known) {
      // The disk has only just become a member, or there is one replica per key. Record the round as done,
      // with nothing to prune.
      this.save(ring.lastReapEpoch);
      markPassComplete(this.store, ring.lastReapEpoch);
    }
  }

  save(reapEpoch: number): void {
    const writer = new Writer();
    writer.varint(reapEpoch);
    this.store.writeMeta(META_KEY, writer.finish());
  }

  private isMemberOf(ring: Ring | undefined): boolean {
    return ring?.member(this.name)?.disk === this.store.disk;
  }
}

/** Returns the reap epoch of the last round in which the store took part, or 0 if there was none. */
export function lastRound(store: Store): number {
  const record = store.readMeta(META_KEY);
  return record === undefined ? 0 : new Reader(record).varint();
}

const META_KEY = 'last-reap';

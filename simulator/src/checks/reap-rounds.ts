import { hasExpired } from '@circlet/shared/causality/expiry.ts';
import { covers } from '@circlet/shared/causality/history.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import type { Copies } from './copies.ts';
import type { CorruptRows } from './corrupt-rows.ts';
import type { Losses } from './losses.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Checks that reaped data is gone everywhere (rule 8): every owner has what another owner may prune, and no
 * disk brings a reaped write back.
 */
export class ReapRounds {
  private readonly copies: Copies;
  private readonly corruptRows: CorruptRows;
  private readonly losses: Losses;
  private readonly options: WatchOptions;

  constructor(copies: Copies, corruptRows: CorruptRows, losses: Losses, options: WatchOptions) {
    this.copies = copies;
    this.corruptRows = corruptRows;
    this.losses = losses;
    this.options = options;
  }

  /** Checks the step from the previous topology to `next`, the newest. */
  onNextTopology(last: Ring, next: Ring): void {
    if (next.lastReapEpoch !== last.lastReapEpoch) this.checkEqual(next);
    // A future owner would need the complete state too (invariant 8), so no round may begin or end during a
    // move.
    const begins = next.topology.reaping !== undefined && last.topology.reaping === undefined;
    if ((begins || next.lastReapEpoch !== last.lastReapEpoch) && next.topology.move !== undefined)
      this.options.blame('I8', 'a reap round began or ended during a move');
    // Stale rows from a backup must be removed before the refill completes, and must not reach other nodes.
    const isRefilled = next.topology.members.some(
      ({ name, state }) => state === 'active' && last.member(name)?.state === 'refilling',
    );
    for (const { name, state } of next.topology.members)
      if (isRefilled && state !== 'refilling') this.checkNothingReaped(name, next);
  }

  private checkEqual(ring: Ring): void {
    for (const key of this.options.keys()) {
      const { vnode } = rangeOf(locate(key).prefix, 0, ring.vnodes);
      if (ring.reapEpochOf(vnode) !== ring.lastReapEpoch) continue;
      const nowMs = this.options.nowMs();
      // An owner that lost its disk after reporting its state is refilled, or abandons that disk.
      const isIntact = (owner: string) =>
        !this.corruptRows.isSuspectSince(owner, key, nowMs) && !this.losses.hasRecentLoss(owner, key);
      const intact = ring.owners(vnode).filter(isIntact);
      for (const owner of intact) {
        const row = this.copies.rowOf(owner, key);
        if (row === undefined || row.changedIn >= ring.lastReapEpoch) continue;
        const lacks = (other: string) => {
          const otherRow = this.copies.rowOf(other, key);
          return otherRow === undefined || !covers(otherRow.state.history, row.state.history);
        };
        const other = intact.find(lacks);
        if (other !== undefined) this.options.blame('I8', `${other} lacks history that ${owner} may prune`);
      }
    }
  }

  private checkNothingReaped(name: string, { topology }: Ring): void {
    for (const key of this.options.keys()) {
      const ledger = this.options.ledgerOf(key);
      for (const sibling of this.copies.rowOf(name, key)?.state.siblings ?? []) {
        const record = ledger?.find(sibling.writeId);
        // An owner whose row changed during the round has not pruned it, and can give an expired value back.
        const isDead = sibling.deleted || hasExpired(sibling, topology.reaped?.expiredMs ?? 0);
        if (!isDead && record !== undefined && ledger?.reaped.has(record.index) === true)
          this.options.blame('I8', `${name} has ${record.name}, whose tombstone has been reaped`);
      }
    }
  }
}

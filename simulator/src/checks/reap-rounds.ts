import { covers } from '@circlet/shared/causality/history.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import type { Copies } from './copies.ts';
import type { DamagedRows } from './damaged-rows.ts';
import type { Losses } from './losses.ts';
import type { WatchOptions } from './watch-options.ts';

/** What a reap round takes away is gone everywhere (rule 8): each owner has what another may forget, and no disk brings it back. */
export class ReapRounds {
  private readonly copies: Copies;
  private readonly damagedRows: DamagedRows;
  private readonly losses: Losses;
  private readonly options: WatchOptions;

  constructor(copies: Copies, damagedRows: DamagedRows, losses: Losses, options: WatchOptions) {
    this.copies = copies;
    this.damagedRows = damagedRows;
    this.losses = losses;
    this.options = options;
  }

  /** `next` is the newest topology now. */
  follows(last: Ring, next: Ring): void {
    if (next.lastReapEpoch !== last.lastReapEpoch) this.checkEqual(next);
    // Whoever is to own a key would have to have all of it too (I8): no round begins or ends while there is such a one.
    const begins = next.topology.reaping !== undefined && last.topology.reaping === undefined;
    if ((begins || next.lastReapEpoch !== last.lastReapEpoch) && next.topology.moveSchema !== undefined)
      this.options.blame('I8', 'a reap round while vnodes move');
    // What a backup brings is sorted before its pod is whole, and nobody is told of it before that.
    const isRefilled = next.topology.members.some(
      ({ name, state }) => state === 'active' && last.member(name)?.state === 'refilling',
    );
    for (const { name, state } of next.topology.members)
      if (isRefilled && state !== 'refilling') this.checkForgotten(name);
  }

  private checkEqual(ring: Ring): void {
    for (const key of this.options.keys()) {
      const { vnode } = rangeOf(locate(key).prefix, 0, ring.vnodes);
      if (ring.reapEpochOf(vnode) !== ring.lastReapEpoch) continue;
      const nowMs = this.options.nowMs();
      // One whose disk was lost since it told what it had is refilled, or gives that disk up.
      const isSure = (owner: string) =>
        !this.damagedRows.isDoubtfulSince(owner, key, nowMs) && !this.losses.isRecent(owner, key);
      const sure = ring.owners(vnode).filter(isSure);
      for (const owner of sure) {
        const row = this.copies.rowOf(owner, key);
        if (row === undefined || row.changedIn >= ring.lastReapEpoch) continue;
        const lacks = (other: string) => {
          const its = this.copies.rowOf(other, key);
          return its === undefined || !covers(its.state.history, row.state.history);
        };
        const other = sure.find(lacks);
        if (other !== undefined) this.options.blame('I8', `${other} lacks what ${owner} may forget`);
      }
    }
  }

  private checkForgotten(name: string): void {
    for (const key of this.options.keys()) {
      const ledger = this.options.ledgerOf(key);
      for (const { writeId, deleted } of this.copies.rowOf(name, key)?.state.siblings ?? []) {
        const record = ledger?.find(writeId);
        if (!deleted && record !== undefined && ledger?.forgotten.has(record.index) === true)
          this.options.blame('I8', `${name} has ${record.name}, whose deletion is forgotten`);
      }
    }
  }
}

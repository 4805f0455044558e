import { Bits } from './bits.ts';
import { closureOf, type Copies, copiesOf } from './copies.ts';
import type { Losses } from './losses.ts';
import type { WatchOptions } from './watch-options.ts';

/** Rule 13: who was refilled has all that the others had when its disk was lost. */
export class Refills {
  /** When the last pod was refilled. */
  lastMs = Number.NEGATIVE_INFINITY;
  private readonly copies: Copies;
  private readonly losses: Losses;
  private readonly options: WatchOptions;
  /** Pods on empty disks, since when, and what the other owners of each key had then. */
  private readonly wiped = new Map<
    string,
    { readonly atMs: number; readonly others: readonly { readonly key: Uint8Array; readonly held: Bits }[] }
  >();

  constructor(copies: Copies, losses: Losses, options: WatchOptions) {
    this.copies = copies;
    this.losses = losses;
    this.options = options;
  }

  isAwaited(pod: string): boolean {
    return this.wiped.has(pod);
  }

  /** The pod's disk is empty from now on: whatever the others have is to come back to it before it vouches again. */
  isWiped(pod: string): void {
    const others = this.options.keys().flatMap((key) => {
      const owners = this.copies.ownersOf(key);
      const ledger = this.options.ledgerOf(key);
      if (!owners.includes(pod) || ledger === undefined) return [];
      const held = new Bits();
      for (const owner of owners) {
        const row = owner === pod ? undefined : this.copies.rowOf(owner, key);
        if (row !== undefined) held.addAll(closureOf(ledger, row.state));
      }
      return [{ key, held }];
    });
    this.wiped.set(pod, { atMs: this.options.nowMs(), others });
  }

  /** What was acknowledged has its copies again. */
  refilled(pod: string): void {
    const wiped = this.wiped.get(pod);
    if (wiped === undefined) return;
    this.wiped.delete(pod);
    this.lastMs = this.options.nowMs();
    for (const { key, held } of wiped.others) {
      const ledger = this.options.ledgerOf(key);
      if (ledger === undefined || !this.copies.ownersOf(key).includes(pod)) continue;
      const row = this.copies.rowOf(pod, key);
      // A round may have ended just before the disk was lost, and the others have dropped their rows since.
      const missing = held
        .copy()
        .removeAll(row === undefined ? ledger.forgotten : closureOf(ledger, row.state));
      const first = [...missing.members()][0];
      // What another disk has lost since, nobody could tell it.
      if (first !== undefined && this.losses.lastMsOf(key) <= wiped.atMs)
        this.options.blame('I14', `${pod} is refilled without ${ledger.nameOf(first)}, which others had`);
      const spread = this.copies.spreadOf(key);
      for (const record of ledger.writes) {
        if (record.outcome !== 'ok') continue;
        record.copies = Math.max(record.copies, Math.min(record.promised, copiesOf(spread, record)));
      }
    }
  }

  vouchedEarly(pod: string): void {
    this.options.blame('I10', `${pod} vouches for what it has before it has all`);
  }
}

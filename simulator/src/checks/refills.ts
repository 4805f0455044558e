import { Bits } from './bits.ts';
import { closureOf, type Copies, copiesOf } from './copies.ts';
import type { Losses } from './losses.ts';
import type { WatchOptions } from './watch-options.ts';

/** Checks that a refilled node has everything that the other owners had when its disk was lost (rule 13). */
export class Refills {
  /** When each pod's last refill completed. */
  private readonly refilledMs = new Map<string, number>();
  /** When each pod last recovered the commits that its disk had lost. */
  private readonly recoveredMs = new Map<string, number>();
  private readonly copies: Copies;
  private readonly losses: Losses;
  private readonly options: WatchOptions;
  /** For each pod with an empty disk: when it was wiped, and what the other owners of each key had then. */
  private readonly wiped = new Map<
    string,
    { readonly atMs: number; readonly others: readonly { readonly key: Uint8Array; readonly held: Bits }[] }
  >();

  constructor(copies: Copies, losses: Losses, options: WatchOptions) {
    this.copies = copies;
    this.losses = losses;
    this.options = options;
  }

  wasRefilledSince(pod: string, sinceMs: number): boolean {
    return (this.refilledMs.get(pod) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  hasRecoveredSince(pod: string, sinceMs: number): boolean {
    return (this.recoveredMs.get(pod) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  isRefilling(pod: string): boolean {
    return this.wiped.has(pod);
  }

  /**
   * Records that the pod's disk is empty. It must get back what the other owners have now before it is
   * authoritative again.
   */
  onWiped(pod: string): void {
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

  /** Checks a completed refill, and again requires the promised copies of acknowledged writes. */
  onRefilled(pod: string): void {
    const wiped = this.wiped.get(pod);
    if (wiped === undefined) return;
    this.wiped.delete(pod);
    this.refilledMs.set(pod, this.options.nowMs());
    for (const { key, held } of wiped.others) {
      const ledger = this.options.ledgerOf(key);
      if (ledger === undefined || !this.copies.ownersOf(key).includes(pod)) continue;
      const row = this.copies.rowOf(pod, key);
      // A reap round may have ended just before the disk was lost, and the other owners may have dropped
      // their rows since.
      const missing = held.copy().removeAll(row === undefined ? ledger.reaped : closureOf(ledger, row.state));
      const first = [...missing.members()][0];
      // A write that another disk has lost in the meantime could not be refilled.
      if (first !== undefined && this.losses.lastLossMs(key) <= wiped.atMs)
        this.options.blame(
          'I14',
          `${pod} was refilled without ${ledger.nameOf(first)}, which other owners had`,
        );
      const spread = this.copies.spreadOf(key);
      for (const record of ledger.writes) {
        if (record.outcome !== 'ok') continue;
        record.copies = Math.max(record.copies, Math.min(record.promised, copiesOf(spread, record)));
      }
    }
  }

  onRecovered(pod: string): void {
    this.recoveredMs.set(pod, this.options.nowMs());
  }

  onEarlyReply(pod: string): void {
    this.options.blame('I10', `${pod} sent an authoritative reply while its data was incomplete`);
  }
}

/** The readable hints held for one target. */
export interface HintBacklog {
  readonly target: string;
  readonly keys: number;
  readonly bytes: number;
  /** The wall-clock time of the oldest of them, as of the last complete scan. */
  readonly oldestAtMs: number;
}

/** A hint's vnode and target slots, as one number. All hints with one address go to the same nodes. */
export type HintAddress = number;

export function addressOfHint(vnode: number, slots: number): HintAddress {
  return vnode * 256 + slots;
}

export function partsOfAddress(address: HintAddress): { readonly vnode: number; readonly slots: number } {
  return { vnode: Math.floor(address / 256), slots: address % 256 };
}

/** One hint's contribution to the totals. */
export interface TallyEntry {
  readonly address: HintAddress;
  /** The nodes of that address that have not acknowledged the hint. */
  readonly targets: readonly string[];
  readonly bytes: number;
  readonly hintedAtMs: number;
}

/**
 * The totals of a ledger's hints, counted from the rows once and then updated with each change. They are kept
 * per address as well as per target, so the totals for new owners are known without reading any hint.
 */
export class HintTally {
  /** The size of all hints, each counted once however many targets it has. */
  bytes = 0;
  private readonly byAddress = new Sums<HintAddress>();
  private readonly byTarget = new Sums<string>();

  /** The backlog of each target, in name order. */
  get backlogs(): readonly HintBacklog[] {
    return [...this.byTarget.all]
      .map(([target, sum]) => ({ target, ...sum }))
      .toSorted((a, b) => (a.target < b.target ? -1 : 1));
  }

  countFor(target: string): number {
    return this.byTarget.all.get(target)?.keys ?? 0;
  }

  /** The addresses that have hints. */
  get addresses(): readonly HintAddress[] {
    return [...this.byAddress.all.keys()];
  }

  add({ address, targets, bytes, hintedAtMs }: TallyEntry): void {
    this.bytes += bytes;
    const one = { keys: 1, bytes, oldestAtMs: hintedAtMs };
    this.byAddress.add(address, one);
    for (const target of targets) this.byTarget.add(target, one);
  }

  remove({ address, targets, bytes }: TallyEntry): void {
    this.bytes -= bytes;
    this.byAddress.remove(address, bytes);
    for (const target of targets) this.byTarget.remove(target, bytes);
  }

  /**
   * Recomputes the per-target totals for a new topology, in which no node has acknowledged anything. The scan
   * starts over.
   */
  reassign(nodesOf: (address: HintAddress) => readonly string[]): void {
    this.byTarget.clear();
    this.byAddress.oldestInScan.clear();
    for (const [address, sum] of this.byAddress.all)
      for (const target of nodesOf(address)) this.byTarget.add(target, sum);
  }

  /** Records the age of a hint that the current scan visited, or that was written during the scan. */
  noteAge({ address, targets, hintedAtMs }: TallyEntry): void {
    this.byAddress.noteAge(address, hintedAtMs);
    for (const target of targets) this.byTarget.noteAge(target, hintedAtMs);
  }

  /** Ends a complete scan: the oldest times that it saw replace the previous ones. */
  endScan(): void {
    this.byAddress.endScan();
    this.byTarget.endScan();
  }

  clear(): void {
    this.bytes = 0;
    this.byAddress.clear();
    this.byTarget.clear();
  }
}

type Sum = { -readonly [Field in Exclude<keyof HintBacklog, 'target'>]: HintBacklog[Field] };

class Sums<Key> {
  readonly all = new Map<Key, Sum>();
  /** The oldest hint time seen in the current scan. */
  readonly oldestInScan = new Map<Key, number>();

  add(key: Key, more: Readonly<Sum>): void {
    const sum = this.all.get(key);
    if (sum === undefined) {
      this.all.set(key, { ...more });
      return;
    }
    sum.keys += more.keys;
    sum.bytes += more.bytes;
    sum.oldestAtMs = Math.min(sum.oldestAtMs, more.oldestAtMs);
  }

  /** Subtracts one hint. */
  remove(key: Key, bytes: number): void {
    const sum = this.all.get(key);
    if (sum === undefined) return;
    sum.keys--;
    sum.bytes -= bytes;
    if (sum.keys === 0) this.all.delete(key);
  }

  noteAge(key: Key, hintedAtMs: number): void {
    this.oldestInScan.set(key, Math.min(this.oldestInScan.get(key) ?? hintedAtMs, hintedAtMs));
  }

  endScan(): void {
    for (const [key, sum] of this.all) sum.oldestAtMs = this.oldestInScan.get(key) ?? sum.oldestAtMs;
    this.oldestInScan.clear();
  }

  clear(): void {
    this.all.clear();
    this.oldestInScan.clear();
  }
}

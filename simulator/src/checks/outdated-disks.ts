import type { Copies } from './copies.ts';

/**
 * Rule 8: disks that were put back from before a reap round. Each has what all others were free to forget, so its pod has to find out
 * and give it up: the next process begins with an empty one, and is refilled. No other disk is given up.
 */
export class OutdatedDisks {
  private readonly copies: Copies;
  /** By pod: the disk, and the epoch to which it went back. */
  private readonly putBackTo = new Map<string, { readonly disk: string; readonly epoch: number }>();

  constructor(copies: Copies) {
    this.copies = copies;
  }

  /** Whether it has what others may have forgotten by now. Of a round that has only begun, nobody has. */
  has(pod: string): boolean {
    const { lastReapEpoch = 0 } = this.copies.topologies.newest ?? {};
    return lastReapEpoch > (this.putBackTo.get(pod)?.epoch ?? Number.POSITIVE_INFINITY);
  }

  /** A fault changed what is on the disk. */
  changed(pod: string, disk: string): void {
    this.putBackTo.delete(pod);
    const { newest } = this.copies.topologies;
    const ring = this.copies.topologies.of(pod);
    // Whoever was no member then had nothing of the cluster.
    if (newest === undefined || ring?.member(pod)?.disk !== disk) return;
    const { epoch } = ring.topology;
    if (epoch < newest.fence) this.putBackTo.set(pod, { disk, epoch });
  }

  /** There is a newer topology: of a round that had only begun, it shows whether anything came. */
  moved(): void {
    const lastReapEpoch = this.copies.topologies.newest?.lastReapEpoch ?? 0;
    for (const [pod, { epoch }] of this.putBackTo) if (lastReapEpoch <= epoch) this.putBackTo.delete(pod);
  }

  /** Or will have, if the round comes to something. */
  mayHave(pod: string): boolean {
    return this.putBackTo.has(pod);
  }

  /** The pod's next process finds this disk; whether the one before was given up, and rightly. */
  isGivenUp(pod: string, disk: string): boolean {
    const before = this.putBackTo.get(pod);
    return before !== undefined && before.disk !== disk;
  }
}

import type { Copies } from './copies.ts';

/**
 * Tracks old disks that were reattached after a reap round (rule 8). Such a disk holds writes whose
 * tombstones other nodes may have reaped, so its node must detect that and abandon it. The next boot starts
 * empty and is refilled. No other disk may be abandoned.
 */
export class OutdatedDisks {
  private readonly copies: Copies;
  /** The reattached disk of each pod, and the epoch to which it went back. */
  private readonly reattached = new Map<string, { readonly disk: string; readonly epoch: number }>();

  constructor(copies: Copies) {
    this.copies = copies;
  }

  /**
   * Returns whether the pod's disk predates a completed reap round. A round that has only begun has pruned
   * nothing.
   */
  isOutdated(pod: string): boolean {
    const { lastReapEpoch = 0 } = this.copies.topologies.newest ?? {};
    return lastReapEpoch > (this.reattached.get(pod)?.epoch ?? Number.POSITIVE_INFINITY);
  }

  /** Records that a fault changed the disk's contents. */
  onDiskChanged(pod: string, disk: string): void {
    this.reattached.delete(pod);
    const { newest } = this.copies.topologies;
    const ring = this.copies.topologies.of(pod);
    // A node that was not a member then had none of the cluster's data.
    if (newest === undefined || ring?.member(pod)?.disk !== disk) return;
    const { epoch } = ring.topology;
    if (epoch < newest.fence) this.reattached.set(pod, { disk, epoch });
  }

  /** Forgets the disks that, according to the newest topology, predate no completed round. */
  onNewTopology(): void {
    const lastReapEpoch = this.copies.topologies.newest?.lastReapEpoch ?? 0;
    for (const [pod, { epoch }] of this.reattached) if (lastReapEpoch <= epoch) this.reattached.delete(pod);
  }

  /** Returns whether the pod's disk is outdated, or will be if the current round completes. */
  mayBeOutdated(pod: string): boolean {
    return this.reattached.has(pod);
  }

  /** Returns whether a pod that boots with `disk` has rightly abandoned an outdated one. */
  hasAbandoned(pod: string, disk: string): boolean {
    const before = this.reattached.get(pod);
    return before !== undefined && before.disk !== disk;
  }
}

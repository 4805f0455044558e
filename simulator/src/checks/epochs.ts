import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Checks that no disk or process goes back to an earlier epoch, and that each epoch has one topology
 * (invariant 10).
 */
export class Epochs {
  private readonly options: WatchOptions;
  /** The last epoch that each disk has recorded. */
  private readonly byDisk = new Map<string, number>();
  /** The last epoch that each boot has adopted. */
  private readonly byBoot = new Map<string, number>();
  private readonly documents = new Map<number, { readonly value: Uint8Array; readonly topology: Topology }>();

  constructor(options: WatchOptions) {
    this.options = options;
  }

  /** Forgets the epoch of a disk that a fault has changed. */
  forget(pod: string): void {
    this.byDisk.delete(pod);
  }

  onAdopted(pod: string, epoch: number): void {
    this.checkMonotonic(this.byBoot, this.options.bootOf(pod), pod, epoch);
  }

  onRecorded(pod: string, value: Uint8Array, topology: Topology): void {
    const { epoch } = topology;
    this.checkMonotonic(this.byDisk, pod, pod, epoch);
    const known = this.documents.get(epoch);
    if (known === undefined || !haveDisksInCommon(known.topology, topology))
      this.documents.set(epoch, { value, topology });
    else if (!equalBytes(known.value, value))
      this.options.blame('I10', `epoch ${epoch} has two different topologies`);
  }

  private checkMonotonic(last: Map<string, number>, id: string, pod: string, epoch: number): void {
    const before = last.get(id) ?? 0;
    if (epoch < before) this.options.blame('I10', `${pod} went from epoch ${before} back to ${epoch}`);
    last.set(id, epoch);
  }
}

function haveDisksInCommon(a: Topology, b: Topology): boolean {
  return a.members.some(({ disk }) => b.members.some((member) => member.disk === disk));
}

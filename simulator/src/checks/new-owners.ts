import type { FullKey } from '@circlet/shared/ring/key.ts';
import { lacksData, type Ring } from '@circlet/shared/ring/topology.ts';
import type { StateTransfers } from './state-transfers.ts';
import { ownersIn } from './topologies.ts';

export interface NewOwnersOptions {
  readonly transfers: StateTransfers;
  readonly keys: () => readonly FullKey[];
  readonly blame: (what: string) => void;
  readonly nowMs: () => number;
}

/**
 * Checks that a node starts to serve reads for a key, after a move or a refill, only when all previous owners
 * have sent it their state (rules 10 and 13). Any one of them may hold the only copy of an acknowledged write
 * within a read quorum. Comparing data would rarely find this bug, because owners nearly always agree.
 */
export class NewOwners {
  private readonly options: NewOwnersOptions;
  private readonly diskAddedMs = new Map<string, number>();
  private movesSinceMs = 0;

  constructor(options: NewOwnersOptions) {
    this.options = options;
  }

  /** Checks the step from one topology to the next. */
  onNextTopology(before: Ring, after: Ring): void {
    const { transfers, keys, blame, nowMs } = this.options;
    if (after.isMoving && !before.isMoving) this.movesSinceMs = nowMs();
    for (const { name, disk } of after.topology.members)
      if (before.member(name)?.disk !== disk) this.diskAddedMs.set(name, nowMs());
    // A smaller quorum must find every write, so each remaining owner counts as new (rule 38).
    const isLowered = after.topology.replicas < before.topology.replicas;
    for (const key of keys()) {
      const previousReaders = readersOf(before, key).filter((name) => !after.isRemoved(name));
      for (const reader of readersOf(after, key)) {
        if (previousReaders.includes(reader) && !isLowered) continue;
        const sinceMs = Math.max(this.movesSinceMs, this.diskAddedMs.get(reader) ?? 0);
        const silent = previousReaders.find(
          (owner) => owner !== reader && !transfers.hasSent(owner, reader, key, sinceMs),
        );
        if (silent !== undefined)
          blame(`${reader} serves reads without having received the state of ${silent}`);
      }
    }
  }
}

function readersOf(ring: Ring, key: FullKey): readonly string[] {
  return ownersIn(ring, key).filter((name) => !lacksData(ring.member(name)));
}

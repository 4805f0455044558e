import type { Message } from '@circlet/shared/protocol/message.ts';
import { lacks, readHistory } from '@circlet/storage/core/cluster/disk-history.ts';
import { isAuthoritative } from '../checks/atomic/voters.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import { isRecovering } from '../world/disk.ts';
import type { World } from '../world/world.ts';

interface Rollback {
  readonly disk: string;
  /** The pods whose disks held a mark that the older copy lacks. */
  readonly witnesses: readonly string[];
  hasServed: boolean;
}

/**
 * Follows the nodes that were given an older copy of their disk (rule 39). The checks treat that as a loss of which
 * the node knows, unless it counts towards a quorum before it has noticed.
 */
export class Rollbacks {
  /** Every pod that was ever rolled back. */
  readonly pods = new Set<string>();
  private readonly open = new Map<string, Rollback>();
  private readonly world: World;
  private readonly watch: ReplicaWatch;

  constructor(world: World, watch: ReplicaWatch) {
    this.world = world;
    this.watch = watch;
  }

  get unnoticed(): readonly string[] {
    return [...this.open.keys()];
  }

  /** A member that has not noticed, although another member with an intact disk has the evidence. */
  get overdue(): string | undefined {
    const { topologies, losses } = this.watch;
    // Peers keep no mark of a disk that the operator has declared lost, and it counts towards no quorum.
    const isMember = (pod: string) => topologies.newest?.member(pod)?.disk === this.world.store(pod).disk;
    const canTell = (pod: string) => isMember(pod) && !losses.hasDiskLoss(pod);
    return [...this.open].find(([pod, { witnesses }]) => isMember(pod) && witnesses.some(canTell))?.[0];
  }

  onRolledBack(pod: string): void {
    const { world } = this;
    const { disk } = world.store(pod);
    const { own } = readHistory(world.store(pod));
    const witnesses = world.storage.filter((peer) =>
      readHistory(world.store(peer)).peers.some((held) => held.disk === disk && lacks(own, held.mark)),
    );
    this.open.set(pod, { disk, witnesses, hasServed: false });
    if (this.pods.has(pod)) return;
    this.pods.add(pod);
    const where = (message: Message) => (this.onSent(pod, message), false);
    world.tap({ from: pod, where, isIdle: () => !this.open.has(pod) }, 'watch');
  }

  private onSent(pod: string, message: Message): void {
    const rollback = this.open.get(pod);
    if (rollback === undefined) return;
    if (!rollback.hasServed && vouchesForRows(message)) {
      rollback.hasServed = true;
      this.watch.onServedUnaware(pod);
    }
    const store = this.world.store(pod);
    // A recovering node announces that every second, after all replies from before it noticed.
    if (store.disk !== rollback.disk || (message.kind === 'walTruncated' && isRecovering(store)))
      this.open.delete(pod);
  }
}

function vouchesForRows(message: Message): boolean {
  return (
    isAuthoritative(message) || message.kind === 'listReply' || (message.kind === 'moved' && message.isDone)
  );
}

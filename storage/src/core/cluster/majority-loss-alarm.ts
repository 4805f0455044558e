import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { type MajorityLoss, majorityLost } from '@circlet/shared/protocol/node-node/majority-loss.ts';
import { isAsFounded } from '@circlet/shared/ring/founding.ts';
import { lacksData, type Ring } from '@circlet/shared/ring/topology.ts';
import { UNATTENDED } from '../backup/restored-store.ts';
import { log, type Cycle, toPeer } from '../effects.ts';
import type { Store } from '../store/store.ts';

const RECORD = 'majority_loss';
/** A recovering node announces that once a second. */
const ANNOUNCED_MS = 5_000;

/**
 * Raises the alarm `majority_lost` when the atomic keys of a vnode may have gone back.
 *
 * An acknowledged operation is on a majority of the vnode's N slots, and a node that lost data fetches from
 * every other replica before it votes again. The operation is therefore safe unless that node and the replicas
 * that lacked data during its fetch make up a majority: 1 of N=1, 2 of N=2 or 3, 3 of N=4 or 5, 4 of N=6 or 7.
 *
 * A replaced, quarantined or restored disk is `refilling` in the topology, and each new topology restarts the
 * fetch, so every member sees those losses overlap. A truncated WAL is in no topology. Its node announces it,
 * and a node that is fetching remembers the announcement until it is done, because it may have fetched from the
 * sender before the sender recovered. A disk that was found to be an older copy counts as a truncated WAL.
 *
 * All members of a restored cluster begin as `refilling`. That raises no alarm, because the operator has chosen to go
 * back, unless the restore was unattended or something else is lost meanwhile.
 */
export class MajorityLossAlarm {
  private readonly name: string;
  private readonly store: Store;
  private readonly clusterKey: SipKey;
  private readonly wasUnattended: boolean;
  private readonly replicas: { readonly mayHaveLostCommits: boolean; readonly isRefilling: boolean };
  /** Undefined while this node is not a member. */
  private ring: Ring | undefined;
  /** The peers that have announced a truncated WAL during this node's own refill or recovery. */
  private readonly truncatedPeers = new Set<string>();
  /** The vnodes that met the condition at the last check. They raise no second alarm. */
  private affected = new Set<number>();
  /** When each peer last announced a truncated WAL, on the monotonic clock. */
  private readonly announcedMs = new Map<string, number>();
  private loss: MajorityLoss | undefined;
  private isSaved = true;
  private hadLostCommits = false;

  constructor(name: string, store: Store, clusterKey: SipKey, replicas: MajorityLossAlarm['replicas']) {
    this.name = name;
    this.store = store;
    this.clusterKey = clusterKey;
    this.wasUnattended = store.readDerived(UNATTENDED) !== undefined;
    this.replicas = replicas;
    const record = store.readDerived(RECORD);
    this.loss = record && majorityLost.read(new Reader(record));
  }

  /** The last alarm raised on this disk. It outlives the refill and restarts, as the damage does. */
  get last(): MajorityLoss | undefined {
    return this.loss;
  }

  /** Writes nothing, so that a node with a full disk can start. */
  adopt(cycle: Cycle, ring: Ring, isMember: boolean): void {
    this.ring = isMember ? ring : undefined;
    this.check(cycle);
  }

  isRecovering(peer: string, monoMs: number): boolean {
    return monoMs - (this.announcedMs.get(peer) ?? Number.NEGATIVE_INFINITY) < ANNOUNCED_MS;
  }

  onWalTruncated(cycle: Cycle, peer: string): void {
    this.announcedMs.set(peer, cycle.now.monoMs);
    if (!this.replicas.isRefilling || this.truncatedPeers.has(peer)) return;
    this.truncatedPeers.add(peer);
    this.check(cycle);
  }

  /** Runs once a second. */
  tick(cycle: Cycle): void {
    const { mayHaveLostCommits } = this.replicas;
    if (mayHaveLostCommits !== this.hadLostCommits) this.check(cycle);
    if (mayHaveLostCommits) {
      for (const { name } of this.ring?.topology.members ?? [])
        if (name !== this.name) cycle.effects.push(toPeer(name, { kind: 'walTruncated' }));
    }
    if (this.isSaved || this.loss === undefined || this.store.readOnly) return;
    const writer = new Writer();
    majorityLost.write(writer, this.loss);
    this.store.writeMeta(RECORD, writer.finish());
    this.isSaved = true;
  }

  private check(cycle: Cycle): void {
    const { ring, replicas, affected: before } = this;
    this.hadLostCommits = replicas.mayHaveLostCommits;
    if (!replicas.isRefilling) this.truncatedPeers.clear();
    const truncated = [...this.truncatedPeers, ...(replicas.mayHaveLostCommits ? [this.name] : [])];
    const lost =
      ring === undefined || (truncated.length === 0 && this.hasLostNoDisk(ring))
        ? new Map<number, string[]>()
        : lostMajorities(ring, this.name, truncated);
    this.affected = new Set(lost.keys());
    if ([...lost.keys()].every((vnode) => before.has(vnode))) return;
    const nodes = [...new Set([...lost.values()].flat())].toSorted();
    this.loss = { atMs: Math.max(0, Math.floor(cycle.now.wallMs)), vnodes: lost.size, nodes };
    this.isSaved = false;
    cycle.effects.push(log('alarm', 'majority_lost', { vnodes: lost.size, nodes: nodes.join(',') }));
  }

  /** Whether any refill that is under way is that of a requested restore. */
  private hasLostNoDisk({ topology }: Ring): boolean {
    return !this.wasUnattended && isAsFounded(this.clusterKey, topology);
  }
}

/**
 * Returns the vnodes that lack data in a majority of their slots, each with the nodes that lost it. The
 * `truncated` nodes count only for the vnodes of `self`: their losses overlap its fetch, but maybe not each other.
 */
export function lostMajorities(
  ring: Ring,
  self: string,
  truncated: readonly string[],
): Map<number, readonly string[]> {
  const { members, replicas, move } = ring.topology;
  const refilling = new Set(members.filter(lacksData).map(({ name }) => name));
  const incomplete = new Set([...refilling, ...truncated]);
  const lost = new Map<number, readonly string[]>();
  if (incomplete.size === 0) return lost;
  for (let vnode = 0; vnode < ring.vnodes; vnode++) {
    const lacking = ring.slotOf(vnode, self) < 0 ? refilling : incomplete;
    // A former owner has all of its slot's data until the move ends. A future owner may not have it yet.
    const formerOwners = move?.phase === 'switching' ? ring.transitionReplicas(vnode) : [];
    const slots = ring
      .owners(vnode)
      .map((owner, slot) => [owner, formerOwners[slot]].filter((name) => name !== undefined))
      .filter((owners) => owners.every((name) => lacking.has(name)));
    // While N switches, every operation is on a majority of the old N as well.
    const old = move?.phase === 'switching' ? move.resize : undefined;
    const oldOwners = ring.writeReplicas(vnode).slice(0, old?.replicas);
    if (old !== undefined && oldOwners.filter((name) => lacking.has(name)).length <= old.replicas / 2)
      continue;
    if (slots.length > replicas / 2) lost.set(vnode, slots.flat());
  }
  return lost;
}

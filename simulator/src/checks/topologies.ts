import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { decodeTopology, isRemoved, type Member, Ring, slotsIn } from '@circlet/shared/ring/topology.ts';

/**
 * The nodes of one slot: the owner, which serves reads, and the transition replica, which also takes writes
 * during a move.
 */
export interface SlotNodes {
  readonly owner: string | undefined;
  readonly transitionReplica: string | undefined;
}

/** Tracks the topology that each disk has recorded. The newest one is the last that was chosen. */
export class Topologies {
  newest: Ring | undefined;
  /** The starting epoch of the last completed reap round. */
  lastReapEpoch = 0;
  private readonly rings = new Map<string, Ring>();
  private readonly byPod = new Map<string, Ring>();

  /** Records the topology that a pod finds on its disk, or that it finds none. */
  opened(pod: string, document: Uint8Array | undefined): void {
    if (document === undefined) this.byPod.delete(pod);
    else this.byPod.set(pod, this.ringOf(document));
  }

  recorded(pod: string, document: Uint8Array): Ring {
    const ring = this.ringOf(document);
    this.byPod.set(pod, ring);
    this.lastReapEpoch = Math.max(this.lastReapEpoch, ring.lastReapEpoch);
    const { newest } = this;
    if (newest === undefined || isAfter(ring, newest)) this.newest = ring;
    return ring;
  }

  of(pod: string): Ring | undefined {
    return this.byPod.get(pod);
  }

  /** Whether a move is in progress, or some member does not have the newest topology yet. */
  get isMoving(): boolean {
    const { newest } = this;
    if (newest === undefined) return false;
    if (newest.isMoving || newest.topology.members.some(isRemoved)) return true;
    return newest.topology.members.some(({ name }) => this.byPod.get(name)?.digest !== newest.digest);
  }

  /** Whether a move or a refill is in progress. */
  get isAnyoneFilling(): boolean {
    const { newest } = this;
    return newest?.isMoving === true || newest?.topology.members.some(isRefilling) === true;
  }

  ownersOf(key: Uint8Array): readonly string[] {
    const { newest } = this;
    return newest === undefined ? [] : ownersIn(newest, key);
  }

  private ringOf(document: Uint8Array): Ring {
    for (const ring of this.rings.values()) if (equalBytes(ring.bytes, document)) return ring;
    const ring = new Ring(decodeTopology(document), KEY);
    this.rings.set(ring.digest, ring);
    return ring;
  }
}

/** Whether the pod's disk counts: the topology names the pod, and it has not been removed. */
export function isPresent(ring: Ring | undefined, pod: string): boolean {
  return ring?.member(pod) !== undefined && !ring.isRemoved(pod);
}

/** Whether the pod was given up as dead in this step, by a replacement or a removal. */
export function isGivenUp(last: Ring, next: Ring, pod: string): boolean {
  if (!isPresent(last, pod) || isPresent(next, pod)) return false;
  return next.isRemoved(pod) || !['leaving', 'joining'].includes(last.member(pod)?.state ?? '');
}

export function ownersIn(ring: Ring, key: Uint8Array): readonly string[] {
  return ring.owners(vnodeOf(positionOf(key), ring.vnodes));
}

export function slotsOf(ring: Ring, key: Uint8Array): readonly SlotNodes[] {
  const vnode = vnodeOf(positionOf(key), ring.vnodes);
  const owners = ring.owners(vnode);
  const transitionReplicas = ring.transitionReplicas(vnode);
  const slots: SlotNodes[] = [];
  for (let slot = 0; slot < ring.slots; slot++)
    slots.push({ owner: owners[slot], transitionReplica: transitionReplicas[slot] });
  return slots;
}

/** The slots among which a quorum of one N counts. */
export interface QuorumConfig {
  readonly replicas: number;
  readonly slots: readonly { readonly slot: number; readonly nodes: readonly string[] }[];
}

/** Returns the configuration that reads use and, while N changes, the other one (rule 38). */
export function jointConfigsOf(ring: Ring, key: Uint8Array): readonly QuorumConfig[] {
  const all = slotsOf(ring, key).map(({ owner, transitionReplica }, slot) => ({
    slot,
    nodes: [owner, transitionReplica].filter((node) => node !== undefined),
  }));
  const read = { replicas: ring.topology.replicas, slots: all.slice(0, ownersIn(ring, key).length) };
  const { resize } = ring;
  if (resize === undefined) return [read];
  const others = slotsIn(resize.slots[vnodeOf(positionOf(key), ring.vnodes)] ?? 0);
  return [read, { replicas: resize.replicas, slots: all.filter(({ slot }) => others.includes(slot)) }];
}

/** Returns the slots that a hint must reach: all of them while N changes, or if one of its own is gone (rule 38). */
export function targetSlotsOf(ring: Ring, hintSlots: number): number {
  const all = 2 ** ring.slots - 1;
  return hintSlots > all || (hintSlots !== 0 && ring.resize !== undefined) ? all : hintSlots;
}

export function isReplicaOf(ring: Ring, key: Uint8Array, pod: string): boolean {
  return ring.slotOf(vnodeOf(positionOf(key), ring.vnodes), pod) >= 0;
}

/**
 * Returns whether the first ring has a higher epoch, or belongs to a newly founded generation of the cluster.
 */
function isAfter({ topology: a }: Ring, { topology: b }: Ring): boolean {
  return a.epoch > b.epoch || a.generation !== b.generation;
}

function isRefilling({ state }: Member): boolean {
  return state === 'refilling';
}

const KEY = sipKey(new Uint8Array(16));

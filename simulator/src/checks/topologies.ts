import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { decodeTopology, type Member, Ring } from '@circlet/shared/ring/topology.ts';

/** Of a key's slot: who is read, and who takes its writes too while it moves. */
export interface SlotNodes {
  readonly owner: string | undefined;
  readonly second: string | undefined;
}

/** The topology that each disk has recorded, and the newest of them all: what was chosen. */
export class Topologies {
  newest: Ring | undefined;
  /** The epoch with which the last reap round began that has come to an end. */
  lastReapEpoch = 0;
  private readonly rings = new Map<string, Ring>();
  private readonly ofPods = new Map<string, Ring>();

  /** What a pod finds on its disk; undefined when there is none. */
  opened(pod: string, document: Uint8Array | undefined): void {
    if (document === undefined) this.ofPods.delete(pod);
    else this.ofPods.set(pod, this.ringOf(document));
  }

  recorded(pod: string, document: Uint8Array): Ring {
    const ring = this.ringOf(document);
    this.ofPods.set(pod, ring);
    this.lastReapEpoch = Math.max(this.lastReapEpoch, ring.lastReapEpoch);
    const { newest } = this;
    if (newest === undefined || isAfter(ring, newest)) this.newest = ring;
    return ring;
  }

  of(pod: string): Ring | undefined {
    return this.ofPods.get(pod);
  }

  /** Whether vnodes move, or somebody has not heard yet that they do no more. */
  get isMoving(): boolean {
    const { newest } = this;
    if (newest === undefined) return false;
    if (newest.isMoving) return true;
    return newest.topology.members.some(({ name }) => this.ofPods.get(name)?.digest !== newest.digest);
  }

  /** Somebody is to be read who is not yet. */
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

export function ownersIn(ring: Ring, key: Uint8Array): readonly string[] {
  return ring.owners(vnodeOf(positionOf(key), ring.vnodes));
}

export function slotsOf(ring: Ring, key: Uint8Array): readonly SlotNodes[] {
  const vnode = vnodeOf(positionOf(key), ring.vnodes);
  const owners = ring.owners(vnode);
  const seconds = ring.transitionReplicas(vnode);
  const slots: SlotNodes[] = [];
  for (let slot = 0; slot < ring.slots; slot++) slots.push({ owner: owners[slot], second: seconds[slot] });
  return slots;
}

export function keeps(ring: Ring, key: Uint8Array, pod: string): boolean {
  return ring.slotOf(vnodeOf(positionOf(key), ring.vnodes), pod) >= 0;
}

/** Later, or of another cluster that was founded since. */
function isAfter({ topology: a }: Ring, { topology: b }: Ring): boolean {
  return a.epoch > b.epoch || a.generation !== b.generation;
}

function isRefilling({ state }: Member): boolean {
  return state === 'refilling';
}

const KEY = sipKey(new Uint8Array(16));

import { assert } from '../assert.ts';
import { DecodeError, latin1, Reader, Writer } from '../codec/bytes.ts';
import { ascii, type Infer, id, list, optional, struct, u8, varint, word } from '../codec/schema.ts';
import { bootId, nodeName } from '../causality/dot.ts';
import { type SipKey, siphash } from '../hash/siphash.ts';
import { NODES_MAX, REPLICAS_MAX } from '../protocol/limits.ts';
import { VNODES_MAX } from './position.ts';

/**
 * The topology is the one document that decides which nodes own which vnodes. Gossip spreads it and never
 * changes it. Every frame carries its sender's epoch and topology digest, so two nodes that disagree find out
 * before they act.
 */
export const CLUSTER_ID = /^[a-z0-9](?:[a-z0-9-]{0,30}[a-z0-9])?$/;
export const ZONE = /^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,62})$/;
/** 128 random bits in lower-case hex, drawn when a store is created. The id lives and dies with the disk. */
const DISK_ID = /^[0-9a-f]{32}$/;
/**
 * The id prefix of a disk that was restored from a backup; the other 96 bits are random. It shows every node
 * that sees the id that the disk may hold rows. An empty disk whose id begins this way by chance is just
 * refilled once.
 */
export const RESTORED_DISK = '5afec0b1';

/** The disk id of a dead member that an operator has removed (rule 45). No store has it, so the member's disk is fenced. */
export const NO_DISK = 'dead'.repeat(8);

export const clusterId = ascii(32, CLUSTER_ID);
export const diskId = ascii(32, DISK_ID);
export const zoneName = ascii(63, ZONE);
export const WEIGHT_MAX = 64;

const memberCodec = struct({
  name: nodeName,
  disk: diskId,
  zone: zoneName,
  weight: u8,
  /**
   * `joining`, `leaving`: on its way into or out of the cluster. A member votes once it has joined and until
   * it has left. `refilling`: its disk was lost. It takes writes on the new one, but is not authoritative
   * until the refill is complete.
   */
  state: word('joining', 'active', 'leaving', 'refilling'),
});

/** A placeholder for a member index: a slot that does not move has no transition replica. */
export const NO_NODE = NODES_MAX;

/**
 * Vnodes on their way to other owners (rule 10). A moving slot has an owner and a transition replica. A write
 * counts for the slot when both have it; reads go to the owner.
 *
 *     stable  -->  filling: read old, write both  --new nodes filled-->  switching: read new, write both  -->  stable
 */
const moveFields = struct({
  /**
   * The transition replicas are the future owners while `filling`, and the former owners while `switching`.
   */
  phase: word('filling', 'switching'),
  /** The epoch in which the current wave began. */
  since: varint,
  /**
   * For each vnode, by slot, the transition replica's member index or {@link NO_NODE}. At least as long as
   * the owners.
   */
  transitionReplicas: list(list(u8, REPLICAS_MAX), VNODES_MAX),
  /**
   * In the same form, the future owners of slots that move in a later wave (`waves.ts`). Empty in the last
   * wave.
   */
  later: list(list(u8, REPLICAS_MAX), VNODES_MAX),
  /** The members' weights before the move, 0 for a new member. Cancelling restores them. */
  weights: list(u8, NODES_MAX),
});

/**
 * Makes a wave change N (rule 38). A write then needs a joint quorum: its quorum in the old configuration and in the
 * new one. The owners and `replicas` are the configuration that reads use. This describes the other: the new N while
 * `filling`, and the old N while `switching`.
 *
 * It is encoded after the document, and only during that wave. Earlier releases can read every other topology.
 */
const resizeFields = struct({
  replicas: u8,
  /** For each vnode, the slots of the other configuration, one bit each. */
  slots: list(u8, VNODES_MAX),
});

/**
 * A reap round that begins with this epoch. Every member reports its state at that point to this node and
 * boot (rule 8).
 */
const reaping = struct({
  by: nodeName,
  boot: bootId,
});

/** The outcome of completed reap rounds: whatever was dead when they began may be pruned. */
const reaped = struct({
  /**
   * When the last round ended, by its caller's wall clock, in milliseconds since 1970. The time of the
   * request would not do: the round may have begun much later, and ids superseded in between must be kept as
   * long as any others.
   */
  atMs: varint,
  /** Values that had expired by this time are pruned too. The wall clocks of all members had passed it. */
  expiredMs: varint,
  /** For each vnode, its reap epoch: the epoch with which its last round began, or 0 if it had none. */
  epochs: list(varint, VNODES_MAX),
});

const document = struct({
  cluster: clusterId,
  /**
   * Digest of the roster signed at founding (`founding.ts`), the same in all epochs. Epochs only order the
   * topologies of one generation: a cluster founded under the same name on other disks counts its own.
   */
  generation: id(16),
  epoch: varint,
  /** N, the number of copies of every key. A cluster with fewer members keeps one copy on each of them. */
  replicas: u8,
  /** Sorted by name. */
  members: list(memberCodec, NODES_MAX),
  /** For each vnode the indices of its owners among the members, in slot order. */
  owners: list(list(u8, REPLICAS_MAX), VNODES_MAX),
  move: optional(moveFields),
  reaping: optional(reaping),
  reaped: optional(reaped),
  /**
   * For each vnode, the epoch in which its last complete copy was given up, or 0 if that never happened.
   * Empty means all 0. A backup from before that epoch may hold the only copy of a write, regardless of later
   * reap rounds.
   */
  lost: list(varint, VNODES_MAX),
});

export type Member = Infer<typeof memberCodec>;
export type Resize = Infer<typeof resizeFields>;
export type Move = Infer<typeof moveFields> & { readonly resize?: Resize };
export type Topology = Omit<Infer<typeof document>, 'move'> & { readonly move: Move | undefined };
export const topologyLayout = document.layout;

export function encodeTopology(topology: Topology): Uint8Array {
  const writer = new Writer(4096);
  document.write(writer, topology);
  if (topology.move?.resize !== undefined) resizeFields.write(writer, topology.move.resize);
  return writer.finish();
}

/** Throws {@link DecodeError} on anything that is not a well-formed topology. */
export function decodeTopology(bytes: Uint8Array): Topology {
  const reader = new Reader(bytes);
  const fields = document.read(reader);
  const { move } = fields;
  const isResizing = move !== undefined && reader.left > 0;
  const topology = isResizing ? { ...fields, move: { ...move, resize: resizeFields.read(reader) } } : fields;
  reader.finish();
  const error = validateTopology(topology);
  if (error !== undefined) throw new DecodeError(`topology: ${error}`);
  return topology;
}

/** Returns the first validation error of a topology, if any. */
export function validateTopology(topology: Topology): string | undefined {
  const { epoch, members, replicas } = topology;
  if (epoch < 1) return 'epochs start at 1';
  if (members.length === 0) return 'no members';
  if (members.length > NODES_MAX) return 'too many members';
  if (members.some((m, i) => i > 0 && m.name <= (members[i - 1] as Member).name))
    return 'members out of order';
  if (members.some((m) => m.weight < 1 || m.weight > WEIGHT_MAX)) return 'weight out of range';
  if (replicas < 1 || replicas > REPLICAS_MAX) return 'replicas out of range';
  return (
    validateOwners(topology) ??
    validateMove(topology) ??
    validateResize(topology) ??
    validateReaping(topology) ??
    validateLosses(topology)
  );
}

/**
 * Returns the base for the next epoch's topology. A reap round never outlives the epoch that it began with.
 */
export function successorOf(topology: Topology): Topology {
  return { ...topology, epoch: topology.epoch + 1, reaping: undefined };
}

function validateOwners({ members, owners, replicas, move }: Topology): string | undefined {
  if (owners.length < 1 || (owners.length & (owners.length - 1)) !== 0) return 'vnodes not a power of two';
  const most = Math.min(replicas, members.length);
  const copies = owners[0]?.length ?? 0;
  // Fewer owners are allowed only while a move adds more.
  if (copies < 1 || copies > most || (move === undefined && copies < most)) return 'not N distinct owners';
  if (owners.some((row) => row.length !== copies || new Set(row).size !== copies))
    return 'not N distinct owners';
  if (owners.some((row) => row.some((index) => index >= members.length))) return 'owner outside the members';
  return undefined;
}

function validateMove({ epoch, members, owners, replicas, move }: Topology): string | undefined {
  if (move === undefined) return undefined;
  const { phase, since, transitionReplicas, later, weights, resize } = move;
  if (since < 1 || since > epoch) return "the move's start epoch is out of range";
  if (weights.length !== members.length || weights.some((weight) => weight > WEIGHT_MAX))
    return 'the move lacks a weight for some member';
  if (phase === 'filling' && owners.some((row) => row.some((index) => weights[index] === 0)))
    return 'an owner was not a member before the move';
  if (transitionReplicas.length !== owners.length)
    return 'transition replicas are not listed for every vnode';
  const slots = transitionReplicas[0]?.length ?? 0;
  const owned = owners[0]?.length ?? 0;
  const most = Math.max(replicas, resize?.replicas ?? 0);
  if (slots < owned || slots > most || transitionReplicas.some((row) => row.length !== slots))
    return 'wrong number of transition replicas';
  if (later.length !== 0 && (later.length !== owners.length || later.some((row) => row.length !== slots)))
    return 'wrong number of owners for later waves';
  for (const [vnode, row] of transitionReplicas.entries()) {
    const waiting = later[vnode] ?? [];
    if (row.some((index, slot) => index !== NO_NODE && (waiting[slot] ?? NO_NODE) !== NO_NODE))
      return 'a slot that moves twice';
    const moving = [...row, ...waiting].filter((index) => index !== NO_NODE);
    if (moving.some((index) => index >= members.length)) return 'transition replica outside the members';
    if (new Set([...moving, ...(owners[vnode] ?? [])]).size !== moving.length + owned)
      return 'a node has two slots of a vnode';
  }
  // A slot that is being added or removed has only a transition replica.
  const mayBeUnowned = phase === 'filling' || resize !== undefined;
  const areFilled = mayBeUnowned && !transitionReplicas.some((row) => row.includes(NO_NODE, owned));
  return slots > owned && !areFilled ? 'a slot without an owner' : undefined;
}

function validateResize({ members, owners, replicas, move }: Topology): string | undefined {
  if (move?.resize === undefined) return undefined;
  const { resize, transitionReplicas } = move;
  if (resize.replicas < 1 || resize.replicas > REPLICAS_MAX || resize.replicas === replicas)
    return 'the other number of replicas is out of range';
  const owned = owners[0]?.length ?? 0;
  if (transitionReplicas.some((row) => row.slice(0, owned).some((index) => index !== NO_NODE)))
    return 'a slot moves while the number of replicas changes';
  const all = transitionReplicas[0]?.length ?? 0;
  const wanted = Math.min(resize.replicas, members.length);
  const isSound = (slots: number) => slots < 2 ** all && slotsIn(slots).length === wanted;
  const areSound = resize.slots.length === owners.length && resize.slots.every(isSound);
  return areSound && all === Math.max(owned, wanted)
    ? undefined
    : 'wrong slots for the other number of replicas';
}

/** Returns the slots whose bits are set. */
export function slotsIn(mask: number): readonly number[] {
  return SLOTS.filter((slot) => (mask & (1 << slot)) !== 0);
}

const SLOTS = Array.from({ length: REPLICAS_MAX }, (_, slot) => slot);

/** Returns the old and the new N while a wave changes it. */
export function replicasChangeOf({ replicas, move }: Topology): { from: number; to: number } | undefined {
  if (move?.resize === undefined) return undefined;
  const other = move.resize.replicas;
  return move.phase === 'filling' ? { from: replicas, to: other } : { from: other, to: replicas };
}

function validateReaping({ epoch, members, owners, move, reaping: round, reaped: rounds }: Topology) {
  if (round !== undefined && move !== undefined) return 'a reap round while vnodes move';
  if (round !== undefined && !members.some(({ name }) => name === round.by))
    return "the reap round's initiator is not a member";
  if (rounds === undefined) return undefined;
  const isInRange =
    rounds.epochs.length === owners.length && rounds.epochs.every((reapEpoch) => reapEpoch < epoch);
  return isInRange ? undefined : 'reap epochs do not match the vnodes or the epoch';
}

function validateLosses({ epoch, owners, lost }: Topology): string | undefined {
  const isInRange = lost.every((since) => since <= epoch);
  return (lost.length === 0 || lost.length === owners.length) && isInRange
    ? undefined
    : 'loss epochs do not match the vnodes or the epoch';
}

/** Whether the member is only a name on slots that other members are about to take over. It does nothing, and has no data. */
export function isRemoved(member: Member | undefined): boolean {
  return member?.disk === NO_DISK;
}

/** Whether the member may lack writes that it has acknowledged. */
export function lacksData(member: Member | undefined): boolean {
  return member?.state === 'refilling' || isRemoved(member);
}

/**
 * Returns the members that vote on the next topology. A refilling member votes as its new disk, which has
 * made no promises.
 */
export function votersOf({ members }: Topology): readonly Member[] {
  return members.filter((member) => member.state !== 'joining' && !isRemoved(member));
}

/**
 * 16 bytes as a binary string. It is keyed, so that nodes with different cluster secrets never agree by
 * accident.
 */
export type TopologyDigest = string;
export const topologyDigest = id(16);
/** The digest that a process without a topology reports, at epoch 0. */
export const NO_TOPOLOGY: TopologyDigest = '\0'.repeat(16);

/** A validated topology with its encoding, its digest and the frequent look-ups. */
export class Ring {
  readonly topology: Topology;
  readonly bytes: Uint8Array;
  readonly digest: TopologyDigest;
  /** The reap epoch of the last completed round, or 0 if there was none. */
  readonly lastReapEpoch: number;
  private readonly index: ReadonlyMap<string, number>;

  constructor(topology: Topology, key: SipKey) {
    const error = validateTopology(topology);
    assert(error === undefined, `topology: ${error}`);
    this.topology = topology;
    this.bytes = encodeTopology(topology);
    this.digest = latin1(siphash(key, this.bytes));
    this.lastReapEpoch = Math.max(0, ...(topology.reaped?.epochs ?? []));
    this.index = new Map(topology.members.map((m, i) => [m.name, i]));
  }

  get vnodes(): number {
    return this.topology.owners.length;
  }

  member(name: string): Member | undefined {
    const i = this.index.get(name);
    return i === undefined ? undefined : this.topology.members[i];
  }

  isRemoved(name: string): boolean {
    return isRemoved(this.member(name));
  }

  /** Returns the epoch with which the vnode's last reap round began, or 0 if it had none. */
  reapEpochOf(vnode: number): number {
    return this.topology.reaped?.epochs[vnode] ?? 0;
  }

  /** Returns the epoch in which the vnode's last complete copy was given up, or 0 if that never happened. */
  lostIn(vnode: number): number {
    return this.topology.lost[vnode] ?? 0;
  }

  /**
   * The epoch of the running or last completed reap round. State that was read before this epoch must no
   * longer be sent.
   */
  get fence(): number {
    return this.topology.reaping === undefined ? this.lastReapEpoch : this.topology.epoch;
  }

  get isMoving(): boolean {
    return this.topology.move !== undefined;
  }

  /** Defined while a wave changes N. */
  get resize(): Resize | undefined {
    return this.topology.move?.resize;
  }

  /** Returns whether N is being lowered, and this node will still own the vnode afterwards. */
  outlastsShrinking(vnode: number, name: string): boolean {
    const change = replicasChangeOf(this.topology);
    if (change === undefined || change.to > change.from || !this.isOwner(vnode, name)) return false;
    const kept = this.resize?.slots[vnode] ?? 0;
    return this.topology.move?.phase === 'switching' || (kept & (1 << this.slotOf(vnode, name))) !== 0;
  }

  /**
   * Returns the nodes that will drop rows of the vnode when this phase ends, and that this owner must have fetched
   * from by then.
   */
  previousOwners(vnode: number, name: string): readonly string[] {
    if (this.topology.move?.phase !== 'switching' || !this.isOwner(vnode, name)) return [];
    const others = this.transitionReplicas(vnode);
    const previous = this.resize === undefined ? [others[this.slotOf(vnode, name)]] : others;
    return previous.filter((each) => each !== undefined);
  }

  /** Returns the nodes that serve reads, in slot order. */
  owners(vnode: number): readonly string[] {
    const indices = this.topology.owners[vnode];
    assert(indices !== undefined, `vnode ${vnode} outside the ring`);
    return indices.map((i) => this.nameOf(i));
  }

  /**
   * Returns, by slot, the node that also takes its writes while it moves. Longer than the owners while a slot
   * is added or removed.
   */
  transitionReplicas(vnode: number): readonly (string | undefined)[] {
    const indices = this.topology.move?.transitionReplicas[vnode] ?? [];
    return indices.map((i) => (i === NO_NODE ? undefined : this.nameOf(i)));
  }

  /** Returns all nodes that keep rows of the vnode: its owners and transition replicas. */
  writeReplicas(vnode: number): readonly string[] {
    const { move } = this.topology;
    if (move === undefined) return this.owners(vnode);
    return [...this.owners(vnode), ...this.transitionReplicas(vnode).filter((name) => name !== undefined)];
  }

  /** Returns the slot for which a node keeps rows of a vnode, or -1 if it keeps none. */
  slotOf(vnode: number, name: string): number {
    const i = this.index.get(name);
    if (i === undefined) return -1;
    const slot = this.topology.owners[vnode]?.indexOf(i) ?? -1;
    return slot >= 0 ? slot : (this.topology.move?.transitionReplicas[vnode]?.indexOf(i) ?? -1);
  }

  isOwner(vnode: number, name: string): boolean {
    const i = this.index.get(name);
    return i !== undefined && this.topology.owners[vnode]?.includes(i) === true;
  }

  /** The number of slots of every vnode, including any that are being added or removed. */
  get slots(): number {
    return this.topology.move?.transitionReplicas[0]?.length ?? this.topology.owners[0]?.length ?? 0;
  }

  private nameOf(index: number): string {
    return (this.topology.members[index] as Member).name;
  }
}

import { assert, must, unreachable } from '../assert.ts';
import { NODES_MAX, REPLICAS_MAX } from '../protocol/limits.ts';
import { planPlacement } from './planner.ts';
import {
  isRemoved,
  lacksData,
  validateTopology,
  type Member,
  type Move,
  NO_DISK,
  NO_NODE,
  successorOf,
  type Topology,
  WEIGHT_MAX,
} from '../ring/topology.ts';
import { resizingWave, swapConfigs } from './resize.ts';
import { heirsOf, nextWave } from './waves.ts';

/**
 * A membership change that an operator can request. This file computes the topologies that carry it out:
 *
 *     stable --beginChange--> filling --switchReads--> switching --finishChange--> stable
 *                               | ^                        |
 *                  cancelChange | +----- finishChange -----+  while slots wait for a later wave (`waves.ts`)
 *                               +--> stable
 *
 * Replacing a dead member needs no such steps: as with a lost disk, the old member is no longer read or
 * written (rules 10 and 13). It is therefore allowed at any time. So is removing one, which fences it at once, and
 * makes it leave as soon as no other change is under way (rule 45).
 */
export type Change =
  | { readonly kind: 'join'; readonly members: readonly Candidate[] }
  | { readonly kind: 'leave'; readonly names: readonly string[] }
  | { readonly kind: 'remove'; readonly names: readonly string[] }
  | { readonly kind: 'replace'; readonly name: string; readonly by: Candidate; readonly isDead: boolean }
  | { readonly kind: 'weight'; readonly name: string; readonly weight: number }
  | { readonly kind: 'replicas'; readonly replicas: number }
  | { readonly kind: 'zones'; readonly members: readonly Pick<Member, 'name' | 'zone'>[] };

/** A node that is not a member, on a disk that no member has. */
export type Candidate = Omit<Member, 'state'>;

/**
 * The reason why a change is refused, worded for the operator. It must fit the `reason` of a
 * `changeResponse`.
 */
export class ChangeRefused extends Error {
  override name = 'ChangeRefused';
}

const ON_ANY_DISK = 'if need be on a restored or empty disk';

/** Returns the topology that begins the change. Throws {@link ChangeRefused}. */
export function beginChange(topology: Topology, change: Change): Topology {
  // Allowed during another change, which may be blocked on the dead member until it is replaced.
  if (change.kind === 'replace' && change.isDead) return replaceDead(topology, change);
  if (change.kind === 'remove') return removeDead(topology, change.names);
  checkIdle(topology);
  switch (change.kind) {
    case 'join':
      return beginJoin(topology, change.members);
    case 'leave':
      return beginLeave(topology, change.names);
    case 'replace':
      return beginReplace(topology, change);
    case 'weight':
      return beginReweight(topology, change);
    case 'replicas':
      return beginResize(topology, change.replicas);
    case 'zones':
      return beginRezone(topology, change);
    default:
      return unreachable(change);
  }
}

/** Throws {@link ChangeRefused} unless a move can begin. */
function checkIdle(topology: Topology): void {
  const { move, members } = topology;
  checkNoRemoval(topology);
  if (move?.phase === 'filling') refuse('another change is under way: wait until it is done, or cancel it');
  if (move !== undefined)
    refuse(
      'another change is under way: wait until it is done, and replace any member that is permanently down',
    );
  const refilling = members.find(({ state }) => state === 'refilling');
  if (refilling !== undefined) refuse(`${refilling.name} is being refilled: wait until it is done`);
}

/** Throws the {@link ChangeRefused} that a leave would get, without the cost of planning it. */
export function checkLeave(topology: Topology, names: readonly string[]): void {
  checkIdle(topology);
  checkEnoughStay(topology, names);
}

/** Switches reads to the new owners, once they have all their data. The old owners still receive writes. */
export function switchReads(topology: Topology): Topology {
  const { move, owners } = topology;
  assert(move?.phase === 'filling', 'reads switch only from the filling phase');
  if (move.resize !== undefined)
    return { ...successorOf(topology), ...swapConfigs(topology, move, move.resize) };
  const pairs = move.transitionReplicas.map((replicas, vnode) =>
    replicas.map((transition, slot) => ({ owner: owners[vnode]?.[slot] ?? NO_NODE, transition })),
  );
  return {
    ...successorOf(topology),
    members: topology.members.map((member) =>
      member.state === 'joining' ? { ...member, state: 'active' as const } : member,
    ),
    owners: pairs.map((row) =>
      row.map(({ owner, transition }) => (transition === NO_NODE ? owner : transition)),
    ),
    move: {
      ...move,
      phase: 'switching',
      transitionReplicas: pairs.map((row) =>
        row.map(({ owner, transition }) => (transition === NO_NODE ? NO_NODE : owner)),
      ),
    },
  };
}

/** Begins the next wave or, after the last one, removes the leaving members. */
export function finishChange(topology: Topology): Topology {
  const { members, move } = topology;
  assert(move?.phase === 'switching', 'a change finishes only from the switching phase');
  if (move.later.length === 0) return withoutMembers(topology, (member) => member.state === 'leaving');
  // A node that joined in an earlier wave stays a member even if the rest is cancelled.
  const weights = members.map(({ weight }, i) => move.weights[i] || weight);
  // The slots that a lower N removed go with this wave.
  const heirs = move.later.map((row) => row.slice(0, topology.owners[0]?.length));
  return withoutGainsOfRemoved(beginWave(topology, heirs, weights));
}

/** Returns whether this member handed over all its data and left in the step from `before` to `after`. */
export function hasLeft(name: string, before: Topology, after: Topology): boolean {
  const isLeaving = before.members.some((member) => member.name === name && member.state === 'leaving');
  const isLast = before.move?.phase === 'switching' && before.move.later.length === 0;
  return (
    isLeaving &&
    isLast &&
    after.epoch === before.epoch + 1 &&
    after.move === undefined &&
    !after.members.some((member) => member.name === name)
  );
}

/**
 * Undoes the current wave, provided that its new owners are not read yet. Slots that earlier waves moved stay
 * where they are, and the next change rebalances them. Throws {@link ChangeRefused}.
 */
export function cancelChange(topology: Topology): Topology {
  const { move } = topology;
  // The copies on a removed member's heirs have counted towards quorums.
  checkNoRemoval(topology);
  if (move === undefined) return refuse('no change is under way');
  if (move.phase === 'switching')
    refuse(
      'the new owners already serve reads: wait until the change is done, and undo it with another change',
    );
  const lost = ownerWithoutCopy(topology);
  if (lost !== undefined)
    refuse(`${lost} lost its disk, and only the new owners have some of its keys: wait until it is refilled`);
  return undoWave(topology, move);
}

function undoWave(topology: Topology, move: Move): Topology {
  const before = topology.members.map((member, i) => ({
    ...member,
    weight: must(move.weights[i], 'each member has a weight'),
    state: member.state === 'leaving' ? ('active' as const) : member.state,
  }));
  // A previous weight of 0 marks a node that was not a member.
  return withoutMembers({ ...topology, members: before }, ({ weight }) => weight === 0);
}

/**
 * Returns the topology in which a member is back on a new, empty disk. A member that is not read needs no
 * refill, as the move sends it its data. A member that was read until now needs one even if it is leaving:
 * coordinators that have not learned of the switch still read from it.
 */
export function withDisk(topology: Topology, name: string, disk: string): Topology {
  const { members, owners, move } = topology;
  const self = members.findIndex((member) => member.name === name);
  const isTransitionReplica = move?.transitionReplicas.some((row) => row.includes(self)) === true;
  const isUnread = ({ state }: Member) =>
    state === 'joining' ||
    (state === 'leaving' && !isTransitionReplica && !owners.some((row) => row.includes(self)));
  const isLeaving = members[self]?.state === 'leaving' && move?.phase === 'switching';
  const changed = withMember(topology, name, (member) => ({
    ...member,
    disk,
    state: isUnread(member) ? member.state : 'refilling',
  }));
  const next = { ...changed, lost: lostWith(topology, self) };
  if (!isLeaving || move === undefined) return next;
  // A weight of 0 records that the member is still leaving after its refill: see `markRefilled`.
  return { ...next, move: { ...move, weights: move.weights.with(self, 0) } };
}

/** Returns `lost` updated for the vnodes whose last complete copy was on this member's disk. */
function lostWith(topology: Topology, index: number): Topology['lost'] {
  const { move, lost, epoch } = topology;
  const isLost = nodesWithDataOf(topology).map((nodes, vnode) => {
    // A future owner may hold the last copy too.
    const had = nodes.includes(index) || move?.transitionReplicas[vnode]?.includes(index) === true;
    return had && !hasOther(topology, nodes, index);
  });
  if (!isLost.includes(true)) return lost;
  return isLost.map((isNow, vnode) => (isNow ? epoch + 1 : (lost[vnode] ?? 0)));
}

/**
 * Marks a member's refill as complete. Whether it was leaving is inferred from the slots that it will own.
 */
export function markRefilled(topology: Topology, name: string): Topology {
  const { members, owners, move } = topology;
  const self = members.findIndex((member) => member.name === name);
  const heirs =
    move === undefined ? [] : [move.later, move.phase === 'filling' ? move.transitionReplicas : []];
  const isKept = owners.some((row, vnode) =>
    row.some((owner, slot) => {
      const heir = heirs.map((rows) => rows[vnode]?.[slot] ?? NO_NODE).find((index) => index !== NO_NODE);
      return (heir ?? owner) === self;
    }),
  );
  // A member that owns nothing was not leaving, unless it is a former owner that `withDisk` marked.
  const owns = owners.some((row) => row.includes(self));
  const isLeaving =
    move?.phase === 'switching' &&
    move.weights[self] === 0 &&
    move.transitionReplicas.some((row) => row.includes(self));
  const state = isLeaving || (owns && !isKept) ? 'leaving' : 'active';
  return withMember(topology, name, (member) => ({ ...member, state }));
}

function withMember(topology: Topology, name: string, change: (member: Member) => Member): Topology {
  const members = topology.members.map((member) => (member.name === name ? change(member) : member));
  return { ...successorOf(topology), members };
}

/** The move of one slot of a vnode, in this wave or a later one. */
export interface Transfer {
  readonly vnode: number;
  readonly slot: number;
  /** Undefined when a replica is being added. */
  readonly from: string | undefined;
  readonly to: string;
}

export function transfersOf({ members, owners, move }: Topology): readonly Transfer[] {
  if (move === undefined) return [];
  const nameOf = (index: number | undefined) =>
    index === undefined || index === NO_NODE ? undefined : members[index]?.name;
  const between = (others: readonly (readonly number[])[], areOld: boolean) =>
    others.flatMap((row, vnode) =>
      row.flatMap((other, slot) => {
        const [owner, otherName] = [nameOf(owners[vnode]?.[slot]), nameOf(other)];
        const [from, to] = areOld ? [otherName, owner] : [owner, otherName];
        return other === NO_NODE || to === undefined ? [] : [{ vnode, slot, from, to }];
      }),
    );
  return [...between(move.transitionReplicas, move.phase === 'switching'), ...between(move.later, false)];
}

// ---- the kinds of change ----

function beginJoin(topology: Topology, candidates: readonly Candidate[]): Topology {
  if (candidates.length === 0) refuse('name the nodes that are to join');
  checkDistinct(candidates.map(({ name }) => name));
  for (const [i, candidate] of candidates.entries()) {
    checkCandidate(topology, candidate);
    const duplicate = candidates.find(({ disk }, j) => j < i && disk === candidate.disk);
    if (duplicate !== undefined) refuse(`${duplicate.name} and ${candidate.name} have the same disk`);
  }
  const count = topology.members.length + candidates.length;
  if (count > NODES_MAX) refuse(`there would be ${count} members, and a cluster has at most ${NODES_MAX}`);
  const members = inOrder([
    ...topology.members,
    ...candidates.map((member) => ({ ...member, state: 'joining' as const })),
  ]);
  return beginMove(topology, members, planOwners(topology, members));
}

function beginLeave(topology: Topology, names: readonly string[]): Topology {
  if (names.length === 0) refuse('name the members that are to leave');
  checkDistinct(names);
  for (const name of names) memberOf(topology, name);
  const members = topology.members.map((member) =>
    names.includes(member.name) ? { ...member, state: 'leaving' as const } : member,
  );
  checkEnoughStay(topology, names);
  return beginMove(topology, members, planOwners(topology, members));
}

function checkEnoughStay({ members, owners }: Topology, leaving: readonly string[]): void {
  const rest = members.length - leaving.length;
  const copies = owners[0]?.length ?? 0;
  if (rest < copies)
    refuse(
      `${rest === 1 ? '1 member' : `${rest === 0 ? 'no' : rest} members`} would be left for ${copies === 1 ? '1 copy' : `${copies} copies`} of each key: add other nodes first${rest > 0 ? ', or lower N' : ''}`,
    );
}

function beginReplace(topology: Topology, { name, by }: Change & { readonly kind: 'replace' }): Topology {
  checkReplacement(topology, name, by);
  if (topology.members.length === NODES_MAX)
    refuse(
      `a cluster has at most ${NODES_MAX} members, and ${by.name} would be one more until ${name} has left`,
    );
  const members = inOrder([
    ...topology.members.map((member) =>
      member.name === name ? { ...member, state: 'leaving' as const } : member,
    ),
    { ...by, state: 'joining' as const },
  ]);
  return beginMove(topology, members, (names) => names.map((owner) => (owner === name ? by.name : owner)));
}

/** Replaces a dead member in one step, as if it had come back under another name with an empty disk. */
function replaceDead(topology: Topology, { name, by }: Change & { readonly kind: 'replace' }): Topology {
  checkReplacement(topology, name, by);
  if (hasOnlyCopy(topology, indexOf(topology.members, name)))
    refuse(
      `${name} has the only copy of some keys, and is down: start it, ${ON_ANY_DISK}, and replace it while it is up`,
    );
  const { members: before, move, lost } = withDisk(topology, name, by.disk);
  const after = before.map((member) => (member.name === name ? { ...by, state: member.state } : member));
  const members = inOrder(after);
  const moveTo = (rows: readonly (readonly number[])[]) =>
    rows.map((row) =>
      row.map((i) => (i === NO_NODE ? NO_NODE : members.indexOf(must(after[i], 'a member')))),
    );
  const { owners } = topology;
  const weightOf = (member: Member) => {
    const weight = must(move?.weights[after.indexOf(member)], 'each member has a weight');
    return member.name === by.name && weight > 0 ? by.weight : weight;
  };
  return validated({
    ...successorOf(topology),
    members,
    lost,
    owners: moveTo(owners),
    move: move && {
      ...move,
      transitionReplicas: moveTo(move.transitionReplicas),
      later: moveTo(move.later),
      weights: members.map(weightOf),
    },
  });
}

/** Fences dead members, and begins their leave if it can. Their heirs fetch from the other owners. */
function removeDead(topology: Topology, names: readonly string[]): Topology {
  if (names.length === 0) refuse('name the members to remove');
  checkDistinct(names);
  const marked = { ...names.reduce(fence, topology), epoch: topology.epoch + 1 };
  // The copies on the heirs of an earlier removal have counted towards quorums, so their wave must finish.
  const fenced = isFillingHeirs(topology) ? marked : withoutGainsOfRemoved(marked);
  checkRemovalEnds(fenced);
  // A move that was cancelled for the removal must have an epoch to end in.
  const leaving = topology.move === undefined ? leaveOfRemoved(fenced) : undefined;
  return leaving?.move === undefined ? fenced : inEpoch(leaving, leaving.move, fenced.epoch);
}

function isFillingHeirs({ members, owners, move }: Topology): boolean {
  const hasHeir = (vnode: number, slot: number) =>
    (move?.transitionReplicas[vnode]?.[slot] ?? NO_NODE) !== NO_NODE;
  return owners.some((row, vnode) => row.some((i, slot) => isRemoved(members[i]) && hasHeir(vnode, slot)));
}

/** Plays the refills and the move that are under way to their end, and refuses if the leave could not follow. */
function checkRemovalEnds(topology: Topology): void {
  const { members, owners, move } = topology;
  // Otherwise the former owners would drop the last copy when the wave ends.
  if (owners.some((row) => row.every((i) => isRemoved(members[i]))))
    refuse('some keys would be left without an owner: start a new node, and use replace');
  const refilling = members.find(({ state }) => state === 'refilling');
  if (refilling !== undefined) return checkRemovalEnds(markRefilled(topology, refilling.name));
  if (move !== undefined)
    return checkRemovalEnds(move.phase === 'filling' ? switchReads(topology) : finishChange(topology));
  const staying = members.filter((member) => !isRemoved(member)).length;
  const copies = owners[0]?.length ?? 0;
  if (staying < copies)
    refuse(
      `${staying} members would be left for ${copies} copies of each key: start a new node, and use replace`,
    );
}

function fence(topology: Topology, name: string): Topology {
  const member = memberOf(topology, name);
  if (isRemoved(member)) refuse(`${name} is being removed already`);
  if (hasOnlyCopy(topology, indexOf(topology.members, name)))
    refuse(`${name} has the only copy of some keys: start it, ${ON_ANY_DISK}, and let it leave`);
  const settled = member.state === 'refilling' ? markRefilled(topology, name) : topology;
  return withMember(settled, name, (each) => ({ ...each, disk: NO_DISK }));
}

/** Returns the topology that begins to move the slots of the removed members, if they have any and it is time. */
export function leaveOfRemoved(topology: Topology): Topology | undefined {
  const { move, members } = topology;
  const names = members.filter(isRemoved).map(({ name }) => name);
  const isRefilling = members.some(({ state }) => state === 'refilling');
  return names.length === 0 || move !== undefined || isRefilling ? undefined : beginLeave(topology, names);
}

/** Cancels, within the same epoch, a wave that changes N or would give a removed member more slots. */
function withoutGainsOfRemoved(topology: Topology): Topology {
  const { members, move, epoch } = topology;
  if (move?.phase !== 'filling' || !members.some(isRemoved)) return topology;
  const heirs = new Set([...move.transitionReplicas, ...move.later].flat());
  const isGaining = members.some(
    (member, i) => isRemoved(member) && (heirs.has(i) || member.state === 'joining'),
  );
  const mayCancel = ownerWithoutCopy(topology) === undefined;
  return (isGaining || move.resize !== undefined) && mayCancel
    ? { ...undoWave(topology, move), epoch }
    : topology;
}

function inEpoch(topology: Topology, move: Move, epoch: number): Topology {
  return { ...topology, epoch, move: { ...move, since: epoch } };
}

function checkNoRemoval({ members }: Topology): void {
  const removed = members.find(isRemoved);
  if (removed !== undefined) refuse(`${removed.name} is being removed: wait until it is done`);
}

function hasOnlyCopy(topology: Topology, index: number): boolean {
  return nodesWithDataOf(topology).some(
    (nodes) => nodes.includes(index) && !hasOther(topology, nodes, index),
  );
}

/**
 * Returns, for each vnode, the nodes that should have all its data: the owners and, while switching, the
 * previous owners.
 */
function nodesWithDataOf({ owners, move }: Topology): readonly (readonly number[])[] {
  if (move?.phase !== 'switching') return owners;
  return owners.map((row, vnode) => [...row, ...(move.transitionReplicas[vnode] ?? [])]);
}

/** Returns whether another of these nodes has a complete copy. A refilling or removed member does not. */
function hasOther({ members }: Topology, nodes: readonly number[], index: number): boolean {
  return nodes.some((i) => i !== index && i !== NO_NODE && !lacksData(members[i]));
}

/**
 * Returns a refilling owner of a vnode that has no complete owner and therefore depends on its transition
 * replicas.
 */
function ownerWithoutCopy({ members, owners, move }: Topology): string | undefined {
  const isLost = (i: number) => lacksData(members[i]);
  const vnode = owners.findIndex(
    (row, at) => row.every(isLost) && move?.transitionReplicas[at]?.some((i) => i !== NO_NODE) === true,
  );
  return vnode < 0 ? undefined : members[owners[vnode]?.[0] ?? NO_NODE]?.name;
}

function beginReweight(topology: Topology, { name, weight }: Change & { readonly kind: 'weight' }): Topology {
  if (memberOf(topology, name).weight === weight) refuse(`${name} has weight ${weight} already`);
  checkWeight(name, weight);
  const members = topology.members.map((member) => (member.name === name ? { ...member, weight } : member));
  const next = planOwners(topology, members);
  const after = new Set(namesOf(topology).flatMap(next));
  // A member that owns nothing would be mistaken for a leaving one.
  const idle = namesOf(topology)
    .flat()
    .find((owner) => !after.has(owner));
  if (idle !== undefined) refuse(`${idle} would own nothing any more: give it more weight, or have it leave`);
  return beginMove(topology, members, next);
}

function beginResize(topology: Topology, replicas: number): Topology {
  const { members, epoch } = topology;
  if (!Number.isInteger(replicas) || replicas < 1 || replicas > REPLICAS_MAX)
    refuse(`the number of replicas is a whole number of 1 to ${REPLICAS_MAX}`);
  if (replicas === topology.replicas) refuse(`the number of replicas is ${replicas} already`);
  if (replicas > members.length)
    refuse(
      `${replicas} replicas need ${replicas} storage nodes, and the cluster has ${members.length}: add nodes first, then raise N. A new node counts once it has joined ("circlet cluster plan join NAME")`,
    );
  const next = planOwners({ ...topology, replicas }, members);
  const after = namesOf(topology).map((names, vnode) =>
    next(names, vnode).map((name) => indexOf(members, name)),
  );
  const weights = members.map(({ weight }) => weight);
  const wave = resizingWave(topology, replicas, after);
  return validated({
    ...successorOf(topology),
    move: { phase: 'filling', since: epoch + 1, weights, ...wave },
  });
}

/** Moves members to the zones that they now report. */
function beginRezone(topology: Topology, { members: named }: Change & { readonly kind: 'zones' }): Topology {
  for (const { name } of named) memberOf(topology, name);
  const members = topology.members.map((member) => ({
    ...member,
    zone: named.find(({ name }) => name === member.name)?.zone ?? member.zone,
  }));
  return beginMove(topology, members, planOwners(topology, members));
}

// ---- building topologies ----

/**
 * Begins the move to a new placement. Remaining owners keep their slots, and each new owner takes a departing
 * one's slot.
 */
function beginMove(
  topology: Topology,
  members: readonly Member[],
  next: (names: readonly string[], vnode: number) => readonly string[],
): Topology {
  const before = namesOf(topology);
  const zones = new Map(members.map(({ name, zone }) => [name, zone]));
  const zoneOf = (name: string) => must(zones.get(name), 'an owner is a member');
  const heirs = before.map((names, vnode) =>
    heirsOf(names, next(names, vnode), zoneOf).map((heir) =>
      heir === undefined ? NO_NODE : indexOf(members, heir),
    ),
  );
  const isUnchanged =
    heirs.every((row) => row.every((index) => index === NO_NODE)) &&
    members.every(({ state }) => state !== 'joining' && state !== 'leaving');
  if (isUnchanged) return validated({ ...successorOf(topology), members });
  const weights = members.map(
    (member) => topology.members.find(({ name }) => name === member.name)?.weight ?? 0,
  );
  const owners = before.map((names) => names.map((owner) => indexOf(members, owner)));
  return beginWave({ ...topology, members, owners }, heirs, weights);
}

function beginWave(
  topology: Topology,
  heirs: readonly (readonly number[])[],
  weights: readonly number[],
): Topology {
  const since = topology.epoch + 1;
  const move = { phase: 'filling' as const, since, ...nextWave(heirs, topology), weights };
  return validated({ ...successorOf(topology), move });
}

function planOwners(
  topology: Topology,
  members: readonly Member[],
): (names: readonly string[], vnode: number) => readonly string[] {
  const staying = members.filter(({ state }) => state !== 'leaving');
  const size = { vnodes: topology.owners.length, replicas: topology.replicas };
  const placement = planPlacement(namesOf(topology), staying, size);
  return (_, vnode) => must(placement[vnode], 'every vnode has a placement');
}

function withoutMembers(topology: Topology, isGone: (member: Member) => boolean): Topology {
  const members = topology.members.filter((member) => !isGone(member));
  const owners = namesOf(topology).map((names) => names.map((owner) => indexOf(members, owner)));
  return validated({ ...successorOf(topology), members, owners, move: undefined });
}

function namesOf({ members, owners }: Topology): readonly (readonly string[])[] {
  return owners.map((row) => row.map((index) => must(members[index], 'an owner is a member').name));
}

function indexOf(members: readonly Member[], name: string): number {
  const index = members.findIndex((member) => member.name === name);
  assert(index >= 0, `${name} is not a member`);
  return index;
}

function inOrder(members: readonly Member[]): readonly Member[] {
  return members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function memberOf({ members }: Topology, name: string): Member {
  return members.find((member) => member.name === name) ?? refuse(`${name} is not a member`);
}

function checkDistinct(names: readonly string[]): void {
  const twice = names.find((name, i) => names.indexOf(name) < i);
  if (twice !== undefined) refuse(`${twice} is named twice`);
}

function checkReplacement(topology: Topology, name: string, by: Candidate): void {
  if (isRemoved(memberOf(topology, name))) refuse(`${name} is being removed: wait until it is done`);
  if (by.name === name) refuse(`${name} cannot replace itself`);
  checkCandidate(topology, by);
}

function checkCandidate({ members }: Topology, { name, disk, weight }: Candidate): void {
  if (members.some((member) => member.name === name)) refuse(`${name} is a member already`);
  const duplicate = members.find((member) => member.disk === disk);
  if (duplicate !== undefined) refuse(`${name} has the disk of ${duplicate.name}, which is a member`);
  checkWeight(name, weight);
}

function checkWeight(name: string, weight: number): void {
  if (!Number.isInteger(weight) || weight < 1 || weight > WEIGHT_MAX)
    refuse(`${name} cannot have weight ${weight}: it is a whole number of 1 to ${WEIGHT_MAX}`);
}

/** Refuses a change that would produce an invalid topology. */
function validated(topology: Topology): Topology {
  const error = validateTopology(topology);
  return error === undefined ? topology : refuse(error);
}

function refuse(reason: string): never {
  throw new ChangeRefused(reason);
}

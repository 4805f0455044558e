import { assert, must, unreachable } from '../assert.ts';
import { NODES_MAX } from '../protocol/limits.ts';
import { planPlacement } from './planner.ts';
import {
  validateTopology,
  type Member,
  NO_NODE,
  successorOf,
  type Topology,
  WEIGHT_MAX,
} from '../ring/topology.ts';
import { heirsOf, nextWave } from './waves.ts';

/**
 * What an operator may want of the members, and the documents that follow one another until it is so:
 *
 *     owned --begun--> filling --switched--> switching --finished--> owned
 *                       | ^                      |
 *             cancelled | +------- finished -----+  while slots wait for their turn (`waves.ts`)
 *                       +--> owned
 *
 * A dead member whose place another one takes needs no such steps: nothing of the old one is read or written any more, as
 * with a lost disk (protocol.md, rules 10 and 13). So that can be at any time.
 */
export type Change =
  | { readonly kind: 'join'; readonly members: readonly Candidate[] }
  | { readonly kind: 'leave'; readonly names: readonly string[] }
  | { readonly kind: 'replace'; readonly name: string; readonly by: Candidate; readonly isDead: boolean }
  | { readonly kind: 'weight'; readonly name: string; readonly weight: number }
  | { readonly kind: 'zones'; readonly of: readonly Pick<Member, 'name' | 'zone'>[] };

/** A pod that is no member, on a disk that no member has. */
export type Candidate = Omit<Member, 'state'>;

/** Why a change cannot be, in words for the operator: they fit the reason of a `changeResponse`. */
export class ChangeRefused extends Error {
  override name = 'ChangeRefused';
}

/** The document that begins the change. Throws {@link ChangeRefused}. */
export function begun(topology: Topology, change: Change): Topology {
  // Whatever is under way waits for the dead one: this is what ends that.
  if (change.kind === 'replace' && change.isDead) return succeeded(topology, change);
  const { move, members } = topology;
  if (move?.phase === 'filling') refuse('another change is under way: wait until it is done, or cancel it');
  if (move !== undefined)
    refuse('another change is under way: wait until it is done, and replace whoever is down for good');
  const refilling = members.find(({ state }) => state === 'refilling');
  if (refilling !== undefined) refuse(`${refilling.name} is being refilled: wait until it is done`);
  switch (change.kind) {
    case 'join':
      return joined(topology, change.members);
    case 'leave':
      return left(topology, change.names);
    case 'replace':
      return replaced(topology, change);
    case 'weight':
      return weighed(topology, change);
    case 'zones':
      return zoned(topology, change);
    default:
      return unreachable(change);
  }
}

/** The new have everything: from now on they are read, and the old are still written. */
export function switched(topology: Topology): Topology {
  const { move, owners } = topology;
  assert(move?.phase === 'filling', 'only what is filled is switched to');
  const pairs = move.transitionReplicas.map((seconds, vnode) =>
    seconds.map((second, slot) => ({ first: owners[vnode]?.[slot] ?? NO_NODE, second })),
  );
  return {
    ...successorOf(topology),
    members: topology.members.map((of) =>
      of.state === 'joining' ? { ...of, state: 'active' as const } : of,
    ),
    owners: pairs.map((of) => of.map(({ first, second }) => (second === NO_NODE ? first : second))),
    move: {
      ...move,
      phase: 'switching',
      transitionReplicas: pairs.map((of) =>
        of.map(({ first, second }) => (second === NO_NODE ? NO_NODE : first)),
      ),
    },
  };
}

/** The next wave begins, or whoever was to go is gone. */
export function finished(topology: Topology): Topology {
  const { members, move } = topology;
  assert(move?.phase === 'switching', 'only what was switched to is finished');
  if (move.later.length === 0) return without(topology, (of) => of.state === 'leaving');
  // Whoever came with a wave before is a member, and stays one.
  const weights = members.map(({ weight }, i) => move.weights[i] || weight);
  return filling(topology, move.later, weights);
}

/** Whether this member has handed over all that it had, and left with the step from one to the other. */
export function hasLeft(name: string, before: Topology, after: Topology): boolean {
  const isLeaving = before.members.some((of) => of.name === name && of.state === 'leaving');
  const isLast = before.move?.phase === 'switching' && before.move.later.length === 0;
  return (
    isLeaving &&
    isLast &&
    after.epoch === before.epoch + 1 &&
    after.move === undefined &&
    !after.members.some((of) => of.name === name)
  );
}

/**
 * As it was before this wave, while nothing is read from those who are new in it. What waves before it have moved stays where it
 * is, and the next change evens it out. Throws {@link ChangeRefused}.
 */
export function cancelled(topology: Topology): Topology {
  const { move, members } = topology;
  if (move === undefined) return refuse('no change is under way');
  if (move.phase === 'switching')
    refuse('the new owners are read already: wait until it is done, and turn it back by another change');
  const lost = ownerWithoutCopy(topology);
  if (lost !== undefined)
    refuse(`${lost} lost its disk, and only the new owners have some of its keys: wait until it is refilled`);
  const before = members.map((of, i) => ({
    ...of,
    weight: must(move.weights[i], 'each member has a weight'),
    state: of.state === 'leaving' ? ('active' as const) : of.state,
  }));
  // Whoever had no weight before was no member.
  return without({ ...topology, members: before }, ({ weight }) => weight === 0);
}

/**
 * A member comes back on another disk, an empty one. One that is not read need not be refilled: what it is to have it is sent. One
 * that was read until now must be, though it is to leave: some may not have heard of the switch yet, and read the disk that it had.
 */
export function withDisk(topology: Topology, name: string, disk: string): Topology {
  const { members, owners, move } = topology;
  const self = members.findIndex((of) => of.name === name);
  const isSecond = move?.transitionReplicas.some((row) => row.includes(self)) === true;
  const isUnread = ({ state }: Member) =>
    state === 'joining' || (state === 'leaving' && !isSecond && !owners.some((row) => row.includes(self)));
  const isGoing = members[self]?.state === 'leaving' && move?.phase === 'switching';
  const changed = changedMember(topology, name, (of) => ({
    ...of,
    disk,
    state: isUnread(of) ? of.state : 'refilling',
  }));
  const next = { ...changed, lost: lostWith(topology, self) };
  if (!isGoing || move === undefined) return next;
  // So that it is known, when it is full, to be on its way out: see `refilled`.
  return { ...next, move: { ...move, weights: move.weights.with(self, 0) } };
}

/** With the disk of this member, vnodes lose all copies that nobody else has whole. */
function lostWith(topology: Topology, index: number): Topology['lost'] {
  const { move, lost, epoch } = topology;
  const isLost = keepersOf(topology).map((writeReplicas, vnode) => {
    // Whoever is to own it may be the last to have it.
    const had = writeReplicas.includes(index) || move?.transitionReplicas[vnode]?.includes(index) === true;
    return had && !hasOther(topology, writeReplicas, index);
  });
  if (!isLost.includes(true)) return lost;
  return isLost.map((isNow, vnode) => (isNow ? epoch + 1 : (lost[vnode] ?? 0)));
}

/** A member has everything again. That it was on its way out shows in what it is to own. */
export function refilled(topology: Topology, name: string): Topology {
  const { members, owners, move } = topology;
  const self = members.findIndex((of) => of.name === name);
  const heirs =
    move === undefined ? [] : [move.later, move.phase === 'filling' ? move.transitionReplicas : []];
  const isKept = owners.some((of, vnode) =>
    of.some((owner, slot) => {
      const heir = heirs.map((rows) => rows[vnode]?.[slot] ?? NO_NODE).find((index) => index !== NO_NODE);
      return (heir ?? owner) === self;
    }),
  );
  // Whoever owns nothing at all was not leaving, unless it is an owner that was, and marked as such.
  const owns = owners.some((row) => row.includes(self));
  const isGoing =
    move?.phase === 'switching' &&
    move.weights[self] === 0 &&
    move.transitionReplicas.some((row) => row.includes(self));
  const state = isGoing || (owns && !isKept) ? 'leaving' : 'active';
  return changedMember(topology, name, (of) => ({ ...of, state }));
}

function changedMember(topology: Topology, name: string, change: (member: Member) => Member): Topology {
  const members = topology.members.map((of) => (of.name === name ? change(of) : of));
  return { ...successorOf(topology), members };
}

/** What goes where, now or in a later wave. */
export interface Transfer {
  readonly vnode: number;
  readonly slot: number;
  /** Undefined where one more copy is made. */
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
        const [owner, its] = [nameOf(owners[vnode]?.[slot]), nameOf(other)];
        const [from, to] = areOld ? [its, owner] : [owner, its];
        return other === NO_NODE || to === undefined ? [] : [{ vnode, slot, from, to }];
      }),
    );
  return [...between(move.transitionReplicas, move.phase === 'switching'), ...between(move.later, false)];
}

// ---- each change ----

function joined(topology: Topology, candidates: readonly Candidate[]): Topology {
  if (candidates.length === 0) refuse('name the pods that are to join');
  checkDistinct(candidates.map(({ name }) => name));
  for (const [i, candidate] of candidates.entries()) {
    checkCandidate(topology, candidate);
    const twin = candidates.find(({ disk }, j) => j < i && disk === candidate.disk);
    if (twin !== undefined) refuse(`${twin.name} and ${candidate.name} have the same disk`);
  }
  const count = topology.members.length + candidates.length;
  if (count > NODES_MAX) refuse(`there would be ${count} members, and a cluster has at most ${NODES_MAX}`);
  const members = inOrder([
    ...topology.members,
    ...candidates.map((of) => ({ ...of, state: 'joining' as const })),
  ]);
  return moved(topology, members, placed(topology, members));
}

function left(topology: Topology, names: readonly string[]): Topology {
  if (names.length === 0) refuse('name the members that are to leave');
  checkDistinct(names);
  for (const name of names) memberOf(topology, name);
  const members = topology.members.map((of) =>
    names.includes(of.name) ? { ...of, state: 'leaving' as const } : of,
  );
  const rest = members.filter(({ state }) => state !== 'leaving').length;
  const copies = topology.owners[0]?.length ?? 0;
  if (rest < copies)
    refuse(
      `${rest === 1 ? '1 member' : `${rest === 0 ? 'no' : rest} members`} would be left for ${copies === 1 ? '1 copy' : `${copies} copies`} of each key: let others join first`,
    );
  return moved(topology, members, placed(topology, members));
}

function replaced(topology: Topology, { name, by }: Change & { readonly kind: 'replace' }): Topology {
  checkReplacement(topology, name, by);
  if (topology.members.length === NODES_MAX)
    refuse(
      `a cluster has at most ${NODES_MAX} members, and ${by.name} would be one more until ${name} has left`,
    );
  const members = inOrder([
    ...topology.members.map((of) => (of.name === name ? { ...of, state: 'leaving' as const } : of)),
    { ...by, state: 'joining' as const },
  ]);
  return moved(topology, members, (names) => names.map((of) => (of === name ? by.name : of)));
}

/** One step: what a dead member was to have, an empty one is to have, as when the dead one comes back on another disk. */
function succeeded(topology: Topology, { name, by }: Change & { readonly kind: 'replace' }): Topology {
  checkReplacement(topology, name, by);
  if (hasOnlyCopy(topology, indexOf(topology.members, name)))
    refuse(`${name} has the only copy of some keys, and is down: start it, and replace it while it is up`);
  const { members: before, move, lost } = withDisk(topology, name, by.disk);
  const after = before.map((of) => (of.name === name ? { ...by, state: of.state } : of));
  const members = inOrder(after);
  const moveTo = (rows: readonly (readonly number[])[]) =>
    rows.map((row) =>
      row.map((i) => (i === NO_NODE ? NO_NODE : members.indexOf(must(after[i], 'a member')))),
    );
  const { owners } = topology;
  const weightOf = (of: Member) => {
    const weight = must(move?.weights[after.indexOf(of)], 'each member has a weight');
    return of.name === by.name && weight > 0 ? by.weight : weight;
  };
  return sound({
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

function hasOnlyCopy(topology: Topology, index: number): boolean {
  return keepersOf(topology).some(
    (writeReplicas) => writeReplicas.includes(index) && !hasOther(topology, writeReplicas, index),
  );
}

/** Who should have everything of each vnode: its owners, and whoever was one until now. */
function keepersOf({ owners, move }: Topology): readonly (readonly number[])[] {
  if (move?.phase !== 'switching') return owners;
  return owners.map((row, vnode) => [...row, ...(move.transitionReplicas[vnode] ?? [])]);
}

/** Whoever is being refilled does not have it. */
function hasOther({ members }: Topology, writeReplicas: readonly number[], index: number): boolean {
  return writeReplicas.some((i) => i !== index && i !== NO_NODE && members[i]?.state !== 'refilling');
}

/** One that is refilled, of a vnode that no other owner has whole, from whoever is to have it. */
function ownerWithoutCopy({ members, owners, move }: Topology): string | undefined {
  const isLost = (i: number) => members[i]?.state === 'refilling';
  const vnode = owners.findIndex(
    (row, at) => row.every(isLost) && move?.transitionReplicas[at]?.some((i) => i !== NO_NODE) === true,
  );
  return vnode < 0 ? undefined : members[owners[vnode]?.[0] ?? NO_NODE]?.name;
}

function weighed(topology: Topology, { name, weight }: Change & { readonly kind: 'weight' }): Topology {
  if (memberOf(topology, name).weight === weight) refuse(`${name} has weight ${weight} already`);
  checkWeight(name, weight);
  const members = topology.members.map((of) => (of.name === name ? { ...of, weight } : of));
  const next = placed(topology, members);
  const after = new Set(namesOf(topology).flatMap(next));
  // It would look like one that is to leave.
  const idle = namesOf(topology)
    .flat()
    .find((owner) => !after.has(owner));
  if (idle !== undefined) refuse(`${idle} would own nothing any more: give it more weight, or have it leave`);
  return moved(topology, members, next);
}

/** Members stand elsewhere than was known. */
function zoned(topology: Topology, { of: named }: Change & { readonly kind: 'zones' }): Topology {
  for (const { name } of named) memberOf(topology, name);
  const members = topology.members.map((member) => ({
    ...member,
    zone: named.find(({ name }) => name === member.name)?.zone ?? member.zone,
  }));
  return moved(topology, members, placed(topology, members));
}

// ---- documents ----

/** Owners keep their slots, and whoever is new takes that of one who goes. */
function moved(
  topology: Topology,
  members: readonly Member[],
  next: (names: readonly string[], vnode: number) => readonly string[],
): Topology {
  const before = namesOf(topology);
  const zones = new Map(members.map(({ name, zone }) => [name, zone]));
  const zoneOf = (name: string) => must(zones.get(name), 'an owner is a member');
  const heirs = before.map((names, vnode) =>
    heirsOf(names, next(names, vnode), zoneOf).map((of) =>
      of === undefined ? NO_NODE : indexOf(members, of),
    ),
  );
  const isStill =
    heirs.every((row) => row.every((index) => index === NO_NODE)) &&
    members.every(({ state }) => state !== 'joining' && state !== 'leaving');
  if (isStill) return sound({ ...successorOf(topology), members });
  const weights = members.map((of) => topology.members.find(({ name }) => name === of.name)?.weight ?? 0);
  const owners = before.map((names) => names.map((of) => indexOf(members, of)));
  return filling({ ...topology, members, owners }, heirs, weights);
}

function filling(
  topology: Topology,
  heirs: readonly (readonly number[])[],
  weights: readonly number[],
): Topology {
  const since = topology.epoch + 1;
  const move = { phase: 'filling' as const, since, ...nextWave(heirs, topology), weights };
  return sound({ ...successorOf(topology), move });
}

function placed(
  topology: Topology,
  members: readonly Member[],
): (names: readonly string[], vnode: number) => readonly string[] {
  const staying = members.filter(({ state }) => state !== 'leaving');
  const size = { vnodes: topology.owners.length, replicas: topology.replicas };
  const placement = planPlacement(namesOf(topology), staying, size);
  return (_, vnode) => must(placement[vnode], 'a vnode has a place');
}

function without(topology: Topology, isGone: (member: Member) => boolean): Topology {
  const members = topology.members.filter((of) => !isGone(of));
  const owners = namesOf(topology).map((names) => names.map((of) => indexOf(members, of)));
  return sound({ ...successorOf(topology), members, owners, move: undefined });
}

function namesOf({ members, owners }: Topology): readonly (readonly string[])[] {
  return owners.map((of) => of.map((index) => must(members[index], 'an owner is a member').name));
}

function indexOf(members: readonly Member[], name: string): number {
  const index = members.findIndex((of) => of.name === name);
  assert(index >= 0, `${name} is no member`);
  return index;
}

function inOrder(members: readonly Member[]): readonly Member[] {
  return members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function memberOf({ members }: Topology, name: string): Member {
  return members.find((of) => of.name === name) ?? refuse(`${name} is not a member`);
}

function checkDistinct(names: readonly string[]): void {
  const twice = names.find((name, i) => names.indexOf(name) < i);
  if (twice !== undefined) refuse(`${twice} is named twice`);
}

function checkReplacement(topology: Topology, name: string, by: Candidate): void {
  memberOf(topology, name);
  if (by.name === name) refuse(`${name} cannot take its own place`);
  checkCandidate(topology, by);
}

function checkCandidate({ members }: Topology, { name, disk, weight }: Candidate): void {
  if (members.some((of) => of.name === name)) refuse(`${name} is a member already`);
  const twin = members.find((of) => of.disk === disk);
  if (twin !== undefined) refuse(`${name} has the disk of ${twin.name}, which is a member`);
  checkWeight(name, weight);
}

function checkWeight(name: string, weight: number): void {
  if (!Number.isInteger(weight) || weight < 1 || weight > WEIGHT_MAX)
    refuse(`${name} cannot have weight ${weight}: it is a whole number of 1 to ${WEIGHT_MAX}`);
}

/** What the document's rules forbid, the operator cannot have. */
function sound(topology: Topology): Topology {
  const flaw = validateTopology(topology);
  return flaw === undefined ? topology : refuse(flaw);
}

function refuse(why: string): never {
  throw new ChangeRefused(why);
}

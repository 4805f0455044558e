/**
 * Decides which nodes own which vnodes, in three stages:
 *
 *   shares   how many replicas is each node due?    water-filling over the zones, then over the nodes of each
 *   owners   which vnodes make up its share?        min-cost flow: keeping a replica is free, a new one costs 1
 *   leads    which owner of a vnode gets slot 0?    min-cost flow: keeping the order is free, a swap costs 1
 *
 * Every node of a new cluster computes epoch 1 independently and must get the same topology, so nothing here
 * depends on the order of the members, on a locale, or on rounding.
 */
import { assert, must } from '../assert.ts';
import { type Arc, FlowNetwork } from './min-cost-flow.ts';

export interface PlannedMember {
  readonly name: string;
  readonly zone: string;
  /**
   * A positive integer, normally 1. Within a zone, a node of weight 2 is due twice the replicas of a node of
   * weight 1.
   */
  readonly weight: number;
}

/** For each vnode, its owners in slot order. Slot 0 is the preferred lead. */
export type OwnersByVnode = readonly (readonly string[])[];

interface Size {
  /** A power of two. */
  readonly vnodes: number;
  /**
   * The wanted number of owners per vnode, at least 1. With fewer members than that, each of them owns every
   * vnode.
   */
  readonly replicas: number;
}

/**
 * Returns the next placement. `current` is undefined for a new cluster and may name nodes that have left.
 *
 * - Owners: each vnode has min(replicas, members) distinct owners.
 * - Zones: a zone of n nodes holds at most min(n, level) replicas of a vnode, where `level` is the lowest
 *   value that leaves room for all owners. With enough zones, no two owners share one. Otherwise no zone
 *   holds more than ceil(owners / zones), unless another zone has too few nodes to take its part.
 * - Balance: a node holds its share, rounded down or up. The zones divide vnodes * owners replicas by weight,
 *   each up to its limit times vnodes. The nodes of a zone divide its part by weight, each up to vnodes,
 *   since a node holds a vnode once. Any excess over a limit goes to the others, by weight.
 * - Moves: of all placements with these properties, none has fewer (vnode, node) pairs that are not in
 *   `current`.
 * - Slots: a node leads (has slot 0 of) its replicas / owners vnodes, rounded down or up. Remaining owners
 *   keep their slots and new ones fill the gaps, except in the fewest vnodes where balancing the leads
 *   requires a swap.
 *
 * Throws when there is no member, a name occurs twice, a weight or `replicas` is not a positive integer,
 * `vnodes` is not a power of two or not the length of `current`, or a vnode of `current` has an owner twice.
 */
export function planPlacement(
  current: OwnersByVnode | undefined,
  members: readonly PlannedMember[],
  size: Size,
): OwnersByVnode {
  check(current, members, size);
  const { vnodes } = size;
  const before = current ?? Array.from({ length: vnodes }, () => []);
  const seats = Math.min(size.replicas, members.length);
  const nodes = withShares(members, vnodes, seats);

  const owners = assign(nodes, vnodes, seats, (node, at) => ({
    share: node.share,
    offers: scattered(vnodes, at).map((vnode) => ({
      vnode,
      cost: before[vnode]?.includes(node.name) ? 0 : 1,
    })),
  }));

  const rows = owners.map((names, vnode) => keepSlots(before[vnode] ?? [], names));
  const leads = assign(nodes, vnodes, 1, ({ name }) => {
    const offers = rows.flatMap((row, vnode) =>
      row.owners.includes(name) ? [{ vnode, cost: swapsToLead(row, name) }] : [],
    );
    return { share: { numerator: offers.length, denominator: seats }, offers };
  });

  return rows.map((row, vnode) => fillSlots(row, must(leads[vnode]?.[0], 'a vnode has no lead'), vnode));
}

function check(
  current: OwnersByVnode | undefined,
  members: readonly PlannedMember[],
  { vnodes, replicas }: Size,
): void {
  ensure(
    isPositive(vnodes) && Number.isInteger(Math.log2(vnodes)),
    `vnodes must be a power of two: ${vnodes}`,
  );
  ensure(isPositive(replicas), `replicas must be a positive integer: ${replicas}`);
  ensure(members.length > 0, 'a placement needs a member');
  const names = new Set<string>();
  for (const { name, weight } of members) {
    ensure(isPositive(weight), `the weight of ${name} must be a positive integer: ${weight}`);
    ensure(!names.has(name), `two members are called ${name}`);
    names.add(name);
  }
  if (current === undefined) return;
  ensure(current.length === vnodes, `the current placement has ${current.length} vnodes, not ${vnodes}`);
  for (const [vnode, owners] of current.entries()) {
    ensure(new Set(owners).size === owners.length, `vnode ${vnode} has an owner twice: ${owners.join(', ')}`);
  }
}

function ensure(holds: boolean, message: string): void {
  if (!holds) throw new Error(message);
}

function isPositive(value: number): boolean {
  return Number.isSafeInteger(value) && value > 0;
}

/**
 * An exact fraction. In floating point, a share of 12 could come out as 12.000000000000002 and round up to
 * 13.
 */
interface Fraction {
  readonly numerator: number;
  readonly denominator: number;
}

interface Node extends PlannedMember {
  /** Most replicas of one vnode that may lie in the node's zone. */
  readonly zoneLimit: number;
  /** Replicas the node is due. */
  readonly share: Fraction;
}

/** Returns the members with their shares, in an order that depends only on their names and zones. */
function withShares(members: readonly PlannedMember[], vnodes: number, seats: number): Node[] {
  const byName = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const groups = [...Map.groupBy(byName, ({ zone }) => zone).values()];
  let level = 1;
  while (sum(groups, (group) => Math.min(group.length, level)) < seats) level += 1;

  const zones = groups.map((group) => {
    const zoneLimit = Math.min(group.length, level);
    return {
      nodes: group.map((member) => ({ ...member, zoneLimit, limit: vnodes })),
      weight: sum(group, ({ weight }) => weight),
      limit: zoneLimit * vnodes,
    };
  });
  const all = { numerator: vnodes * seats, denominator: 1 };
  return divide(all, zones).flatMap(({ share, nodes }) => divide(share, nodes));
}

/** Water-filling: shares in proportion to weight, none above its limit. The limits must add up to `total` or more. */
function divide<Part extends { readonly weight: number; readonly limit: number }>(
  total: Fraction,
  parts: readonly Part[],
): (Part & { readonly share: Fraction })[] {
  const full = new Set<Part>();
  for (;;) {
    const open = parts.filter((part) => !full.has(part));
    const rest = total.numerator - total.denominator * sum([...full], ({ limit }) => limit);
    const denominator = total.denominator * sum(open, ({ weight }) => weight);
    const overflowing = open.filter(({ weight, limit }) => rest * weight > limit * denominator);
    if (overflowing.length === 0) {
      return parts.map((part) => ({
        ...part,
        share: full.has(part)
          ? { numerator: part.limit, denominator: 1 }
          : { numerator: rest * part.weight, denominator },
      }));
    }
    // Capping a part only raises the shares of the others, so a capped part never drops below its limit
    // again.
    for (const part of overflowing) full.add(part);
  }
}

function sum<T>(items: readonly T[], value: (item: T) => number): number {
  return items.reduce((total, item) => total + value(item), 0);
}

/** A node's share of the vnodes it is offered, and what taking each of them costs: 0 or 1. */
interface Demand {
  readonly share: Fraction;
  readonly offers: readonly { readonly vnode: number; readonly cost: number }[];
}

/**
 * Gives every vnode `seats` nodes and every node its share, rounded down or up, at the least total cost.
 * Returns the names for each vnode, in the order of `nodes`.
 *
 *   base, extra -> node -> its zone in a vnode -> vnode -> sink
 *
 * `base` feeds each node its share rounded down, `extra` the one more it may get. Flow from `base` is never
 * withdrawn, so no node ends below its share, and the total cost is still minimal. A full flow exists in
 * fractions (every vnode takes the same part of each node it is offered to), and so also in integers, because
 * the capacities are integers.
 */
function assign(
  nodes: readonly Node[],
  vnodes: number,
  seats: number,
  demandOf: (node: Node, at: number) => Demand,
): string[][] {
  const network = new FlowNetwork();
  const sink = network.vertex();
  const zoneLimits = new Map(nodes.map(({ zone, zoneLimit }) => [zone, zoneLimit]));
  const targets = Array.from({ length: vnodes }, () => {
    const vnode = network.vertex();
    network.connect(vnode, sink, seats, 0);
    return new Map(
      Array.from(zoneLimits, ([zone, limit]) => {
        const zoneInVnode = network.vertex();
        network.connect(zoneInVnode, vnode, limit, 0);
        return [zone, zoneInVnode];
      }),
    );
  });

  const choices: { readonly name: string; readonly vnode: number; readonly arc: Arc }[] = [];
  const sources = nodes.map((node, at) => {
    const { share, offers } = demandOf(node, at);
    const vertex = network.vertex();
    for (const { vnode, cost } of offers) {
      const target = must(targets[vnode]?.get(node.zone), 'a node was offered a vnode that is not there');
      choices.push({ name: node.name, vnode, arc: network.connect(vertex, target, 1, cost) });
    }
    const due = share.numerator / share.denominator;
    return { vertex, least: Math.floor(due), most: Math.ceil(due) };
  });

  const base = network.vertex();
  const extra = network.vertex();
  // Add units round-robin. If each node took its whole share at once, the last nodes would be left with the
  // same vnodes and would share every one of them.
  for (let unit = 0; sources.some(({ most }) => unit < most); unit++) {
    for (const { vertex, least, most } of sources) {
      if (unit < most) network.connect(unit < least ? base : extra, vertex, 1, 0);
    }
  }
  const filled = network.maximise(base, sink) + network.maximise(extra, sink);
  assert(filled === seats * vnodes, 'the shares do not fill the vnodes');

  const chosen: string[][] = Array.from({ length: vnodes }, () => []);
  for (const { name, vnode, arc } of choices) {
    if (arc.carried > 0) chosen[vnode]?.push(name);
  }
  return chosen;
}

/**
 * Returns all vnodes, in a different order for each node. With one order, the same nodes would share vnode
 * after vnode, and the rest of such a group would take the whole load of a failed node. The triangular
 * numbers visit every residue of a power of two once, and so does an odd multiple of them.
 */
function scattered(vnodes: number, at: number): number[] {
  return Array.from({ length: vnodes }, (_, step) => (at + ((2 * at + 1) * step * (step + 1)) / 2) % vnodes);
}

interface Row {
  readonly owners: readonly string[];
  /** For each slot, its previous owner, if that node still owns the vnode. */
  readonly kept: readonly (string | undefined)[];
}

function keepSlots(before: readonly string[], owners: readonly string[]): Row {
  return { owners, kept: owners.map((_, slot) => owners.find((owner) => owner === before[slot])) };
}

/** Returns 1 if this owner can get slot 0 only by moving a remaining owner out of its slot. */
function swapsToLead({ kept }: Row, owner: string): 0 | 1 {
  const isFree = kept[0] === undefined && !kept.includes(owner);
  return isFree || kept[0] === owner ? 0 : 1;
}

function fillSlots(row: Row, lead: string, vnode: number): string[] {
  const { owners, kept } = row;
  const seats = swapsToLead(row, lead) === 0 ? kept.with(0, lead) : kept;
  const waiting = owners.filter((owner) => !seats.includes(owner));
  // Rotate the newcomers. In name order, the first names would be next in line behind every failed lead. New
  // leads rotate too, vnode by vnode, so this rotation advances once per cycle of theirs.
  const rotation = Math.floor(vnode / owners.length) % waiting.length;
  const newcomers = [...waiting.slice(rotation), ...waiting.slice(0, rotation)].values();
  const slots = seats.map((owner) => owner ?? must(newcomers.next().value, 'a slot has no owner'));
  const first = must(slots[0], 'a vnode has no owner');
  return slots.with(slots.indexOf(lead), first).with(0, lead);
}

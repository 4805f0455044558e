import { NODE_NAME } from '@circlet/shared/causality/dot.ts';
import { beginChange, type Change, ChangeRefused, transfersOf } from '@circlet/shared/placement/change.ts';
import { CHANGED_MAX } from '@circlet/shared/protocol/operator-node/change-request.ts';
import { type Topology, ZONE } from '@circlet/shared/ring/topology.ts';
import type { Owners } from './ownership.ts';

/**
 * Previews a change with the code that the nodes plan it with. It sends no request, so the console needs no
 * route that could reach the cluster's topology.
 */

/** A change as the user typed it. */
export interface Wish {
  readonly verb: string;
  /** Separated by spaces or commas. */
  readonly names: string;
  readonly zone: string;
  readonly weight: string;
}

export interface PlanRequest {
  readonly wish: Wish;
  readonly replicas: number;
  readonly owners: Owners;
  readonly nodes: readonly { readonly name: string; readonly zone: string; readonly weight: number }[];
}

export interface Plan {
  /** The arguments of `circlet cluster plan`. They have been checked, so they are safe to paste into a shell. */
  readonly words: string;
  /** `from` is undefined for a replica that is added. */
  readonly moves: readonly {
    readonly vnode: number;
    readonly from: string | undefined;
    readonly to: string;
  }[];
  readonly owners: Owners;
}

export type PlanResult = Plan | { readonly refused: string };

export function planChange(request: PlanRequest): PlanResult {
  try {
    const { change, words } = changeOf(request.wish);
    const moves = transfersOf(beginChange(topologyOf(request), change));
    const owners = request.owners.map((names) => [...names]);
    for (const { vnode, slot, to } of moves) (owners[vnode] ?? [])[slot] = to;
    return { words, moves, owners };
  } catch (error) {
    if (error instanceof ChangeRefused) return { refused: error.message };
    throw error;
  }
}

function changeOf(wish: Wish): { readonly change: Change; readonly words: string } {
  const { verb, zone } = wish;
  const names = wish.names.split(/[\s,]+/).filter((name) => name !== '');
  const weight = Number(wish.weight);
  if (names.length > CHANGED_MAX) throw new ChangeRefused(`a change names at most ${CHANGED_MAX} nodes`);
  if (!names.every((name) => NODE_NAME.test(name)))
    throw new ChangeRefused("a node's name has up to 63 lower-case letters, digits and inner dashes");
  const words = [verb, ...names].join(' ');
  if (verb === 'leave') return { words, change: { kind: verb, names } };
  if (Number.isNaN(weight)) throw new ChangeRefused('a weight is a whole number');
  if (verb === 'join') {
    if (!ZONE.test(zone))
      throw new ChangeRefused("a zone's name has up to 63 letters, digits, dots, dashes and underscores");
    return {
      words,
      change: { kind: verb, members: names.map((name) => ({ name, disk: name, zone, weight })) },
    };
  }
  if (verb !== 'weight') throw new ChangeRefused('a change is a join, a leave or a new weight');
  const [name] = names;
  if (name === undefined || names.length > 1) throw new ChangeRefused('name one member to give a new weight');
  return { words: `${words}=${weight}`, change: { kind: verb, name, weight } };
}

/** Placement depends only on the members and owners. The other fields need only be valid, and disks distinct. */
function topologyOf({ nodes, owners, replicas }: PlanRequest): Topology {
  const members = nodes
    .map(({ name, zone, weight }) => ({ name, disk: name, zone, weight, state: 'active' as const }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const names = members.map(({ name }) => name);
  return {
    cluster: '',
    generation: '',
    epoch: 1,
    replicas,
    members,
    owners: owners.map((row) => row.map((name) => names.indexOf(name))),
    move: undefined,
    reaping: undefined,
    reaped: undefined,
    lost: [],
  };
}

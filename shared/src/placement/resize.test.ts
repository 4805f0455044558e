import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { runs } from '../../testing/cases.ts';
import { clusterOf, documentsOf, ownersOf, planned, runChange } from '../../testing/topology-changes.ts';
import {
  decodeTopology,
  encodeTopology,
  NO_NODE,
  replicasChangeOf,
  slotsIn,
  type Topology,
  validateTopology,
} from '../ring/topology.ts';
import { beginChange, cancelChange, transfersOf } from './change.ts';

const to = (replicas: number) => ({ kind: 'replicas' as const, replicas });

/** A cluster whose placement need not suit its zones, and another N for it. */
const changes = fc
  .record({
    zones: fc.array(fc.constantFrom('x', 'y', 'z'), { minLength: 1, maxLength: 8 }),
    from: fc.integer({ min: 1, max: 7 }),
    replicas: fc.integer({ min: 1, max: 7 }),
  })
  .filter(({ zones, from, replicas }) => from !== replicas && replicas <= zones.length)
  .map(({ zones, from, replicas }) => {
    const founded = clusterOf(zones.length, { replicas: from });
    const members = founded.members.map((member, i) => ({ ...member, zone: zones[i] ?? '' }));
    return { before: { ...founded, members }, replicas };
  });

const forAllChanges = (check: (before: Topology, replicas: number) => void) =>
  fc.assert(
    fc.property(changes, ({ before, replicas }) => check(before, replicas)),
    runs(300),
  );

const sorted = (rows: readonly (readonly (string | undefined)[])[]) =>
  rows.map((row) => row.map(String).toSorted());

/** Returns the nodes that count under the N that is not read. */
function otherSide({ members, owners, move }: Topology): string[][] {
  return owners.map((row, vnode) =>
    slotsIn(move?.resize?.slots[vnode] ?? 0).map(
      (slot) => members[row[slot] ?? move?.transitionReplicas[vnode]?.[slot] ?? NO_NODE]?.name ?? '',
    ),
  );
}

it('a change of N ends in the placement that the planner gives the new N and the zones', async () => {
  await forAllChanges((before, replicas) => {
    const { after } = runChange(before, to(replicas));
    const names = before.members.map(({ name }) => name);
    expect(after.replicas).toBe(replicas);
    expect(sorted(ownersOf(after))).toEqual(sorted(planned({ ...before, replicas }, names, before)));
  });
});

// @rule 38
it('each phase of a change of N writes to the owners that the other phase reads', async () => {
  await forAllChanges((before, replicas) => {
    const { filling, switching } = runChange(before, to(replicas));
    expect(filling.replicas).toEqual(before.replicas);
    expect(filling.owners).toEqual(before.owners);
    expect(sorted(otherSide(filling))).toEqual(sorted(ownersOf(switching)));
    expect(sorted(otherSide(switching))).toEqual(sorted(ownersOf(filling)));
    for (const each of [filling, switching])
      expect(replicasChangeOf(each)).toEqual({ from: before.replicas, to: replicas });
  });
});

it('every topology of a change of N survives encoding', async () => {
  await forAllChanges((before, replicas) => {
    for (const topology of documentsOf(runChange(before, to(replicas))))
      expect(decodeTopology(encodeTopology(topology))).toEqual(topology);
  });
});

it('cancelling a change of N leaves every owner in its slot', async () => {
  await forAllChanges((before, replicas) => {
    expect(cancelChange(beginChange(before, to(replicas)))).toEqual({ ...before, epoch: before.epoch + 2 });
  });
});

it('lowering N in a balanced cluster copies no vnode, and raising it copies only the new replicas', () => {
  const transfers = (from: number, replicas: number) =>
    transfersOf(beginChange(clusterOf(6, { replicas: from }), to(replicas))).length;
  expect(transfers(5, 3)).toBe(0);
  expect(transfers(3, 1)).toBe(0);
  expect(transfers(3, 5)).toEqual(2 * 16);
});

it.each([
  [0, 'the number of replicas is a whole number of 1 to 7'],
  [8, 'the number of replicas is a whole number of 1 to 7'],
  [3, 'the number of replicas is 3 already'],
  [
    5,
    '5 replicas need 5 storage nodes, and the cluster has 4: add nodes first, then raise N. A new node counts once it has joined ("circlet cluster plan join NAME")',
  ],
])('four members with N=3 refuse a change to %i replicas', (replicas, reason) => {
  expect(() => beginChange(clusterOf(4), to(replicas))).toThrow(reason);
});

it.each([
  [{ replicas: 3 }, 'the other number of replicas is out of range'],
  [{ slots: [] }, 'wrong slots for the other number of replicas'],
  [{ slots: Array.from({ length: 16 }, () => 0b111) }, 'wrong slots for the other number of replicas'],
  [{ slots: Array.from({ length: 16 }, () => 0b1001) }, 'wrong slots for the other number of replicas'],
])('a topology that goes from 3 to 2 replicas is invalid with %j', (fields, error) => {
  const filling = beginChange(clusterOf(4), to(2));
  const { move } = filling;
  const broken = move?.resize && { ...move, resize: { ...move.resize, ...fields } };
  expect(validateTopology({ ...filling, move: broken })).toBe(error);
});

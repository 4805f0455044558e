// @rule 45

import { expect, it } from 'vitest';
import { must } from '../assert.ts';
import { Prng } from '../prng.ts';
import { isRemoved, type Topology, validateTopology } from '../ring/topology.ts';
import {
  beginChange,
  type Change,
  ChangeRefused,
  finishChange,
  leaveOfRemoved,
  markRefilled,
  switchReads,
  withDisk,
} from './change.ts';
import { planPlacement } from './planner.ts';

/** Returns the topology that the members would propose by themselves. */
function automatic(topology: Topology): Topology | undefined {
  const refilling = topology.members.find(({ state }) => state === 'refilling');
  if (refilling !== undefined) return markRefilled(topology, refilling.name);
  if (topology.move === undefined) return leaveOfRemoved(topology);
  return topology.move.phase === 'filling' ? switchReads(topology) : finishChange(topology);
}

/** Yields the topologies of eight random events, from a random cluster on. */
function* walk(seed: number): Generator<Topology> {
  const random = new Prng(seed);
  const pick = <T>(items: readonly T[]) => must(items[random.u32() % items.length], 'an item');
  let nodes = 10;
  const newNode = () => ({ name: `n${++nodes}`, disk: `${nodes}`.padStart(32, '0'), zone: 'z', weight: 1 });
  const members = Array.from({ length: pick([3, 4, 5, 6]) }, () => ({
    ...newNode(),
    state: 'active' as const,
  }));
  const replicas = pick([2, 3, 3, 5]);
  const owners = planPlacement(undefined, members, { vnodes: 8, replicas }).map((row) =>
    row.map((owner) => members.findIndex(({ name }) => name === owner)),
  );
  const ids = { cluster: 'c', generation: 'x'.repeat(16), epoch: 1, move: undefined };
  let topology: Topology = {
    ...ids,
    replicas,
    members,
    owners,
    lost: [],
    reaping: undefined,
    reaped: undefined,
  };
  const change = (next: Change) => () => beginChange(topology, next);
  for (let event = 0; event < 8; event++) {
    const { name } = pick(topology.members.filter((member) => !isRemoved(member)));
    const next = pick([
      change({ kind: 'join', members: [newNode()] }),
      change({ kind: 'leave', names: [name] }),
      change({ kind: 'weight', name, weight: 3 }),
      change({ kind: 'replicas', replicas: pick([2, 3, 5]) }),
      change({ kind: 'replace', name, by: newNode(), isDead: pick([true, false]) }),
      change({ kind: 'remove', names: [name] }),
      change({ kind: 'remove', names: [name] }),
      () => withDisk(topology, name, newNode().disk),
      () => automatic(topology),
      () => automatic(topology),
    ]);
    try {
      topology = next() ?? topology;
    } catch (error) {
      if (!(error instanceof ChangeRefused)) throw error;
    }
    yield topology;
  }
}

it('every removal that is accepted ends, whatever else happens before and after it', () => {
  const removals = Array.from({ length: 2_000 }, (_, seed) => [...walk(seed)])
    .flat()
    .filter(({ members }) => members.some(isRemoved));
  expect(removals.length).toBeGreaterThan(1_000);
  for (const first of removals) {
    let topology: Topology | undefined = first;
    for (let epochs = 0; topology !== undefined; epochs++, topology = automatic(topology)) {
      expect(validateTopology(topology)).toBeUndefined();
      expect(epochs).toBeLessThan(60);
    }
  }
});

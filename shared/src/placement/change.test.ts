import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { must } from '../assert.ts';
import {
  throughWire,
  clusterOf,
  runChange,
  disk,
  documentsOf,
  membersOf,
  ownersOf,
  planned,
  pod,
  withAllRefilled,
  transitionReplicasOf,
  NAMES,
  anyName,
  aCluster,
  aSequence,
  runSequence,
  everyChangeRun,
} from '../../testing/topology-changes.ts';
import {
  beginChange,
  cancelChange,
  type Change,
  ChangeRefused,
  finishChange,
  switchReads,
  type Transfer,
  transfersOf,
} from './change.ts';
import { decodeTopology, encodeTopology, validateTopology, type Topology } from '../ring/topology.ts';

const sorted = (rows: readonly (readonly (string | undefined)[])[]) =>
  rows.map((row) => row.map(String).toSorted());
/** Of each vnode, in how many its owners are. */
const zonesOf = ({ members, owners }: Topology) =>
  owners.map((row) => new Set(row.map((index) => must(members[index], 'a member').zone)).size);
const bySlot = (transfers: readonly Transfer[]) =>
  transfers.toSorted((a, b) => a.vnode - b.vnode || a.slot - b.slot);

/** By vnode and slot, the two nodes of a slot, or its one. */
const pairsOf = (topology: Topology) => {
  const owners = ownersOf(topology);
  return transitionReplicasOf(topology).map((seconds, vnode) =>
    seconds.map((second, slot) =>
      [owners[vnode]?.[slot], second].filter((name) => name !== undefined).toSorted(),
    ),
  );
};

describe('any change of the members', { timeout: 30_000 }, () => {
  it('goes through sound documents, one epoch each, which every pod reads as they were written', () => {
    everyChangeRun((of) => {
      const { before, waves } = of;
      const documents = documentsOf(of);
      for (const document of [...documents, ...waves.map(({ filling }) => cancelChange(filling))]) {
        expect(validateTopology(document)).toBeUndefined();
        expect(decodeTopology(encodeTopology(document))).toEqual(document);
        expect(document).toMatchObject({ cluster: before.cluster, replicas: before.replicas });
      }
      expect(documents.map(({ epoch }) => epoch - before.epoch)).toEqual(documents.map((_, i) => i + 1));
      for (const { filling, switching } of waves)
        expect([filling.move?.since, switching.move?.since]).toEqual([filling.epoch, filling.epoch]);
    });
  });

  it('reads those of before until the new have everything, and those of after from then on', () => {
    everyChangeRun(({ waves, after: end }) => {
      for (const { before, filling, switching, after } of waves) {
        expect(ownersOf(filling)).toEqual(ownersOf(before));
        expect(ownersOf(switching)).toEqual(ownersOf(after));
        expect([filling.move?.phase, switching.move?.phase]).toEqual(['filling', 'switching']);
        expect(after.move?.phase).toBe(after === end ? undefined : 'filling');
      }
    });
  });

  it('has the same two nodes for a slot in both phases', () => {
    everyChangeRun(({ waves }) => {
      for (const { filling, switching } of waves) expect(pairsOf(switching)).toEqual(pairsOf(filling));
    });
  });

  it('leaves every owner that stays in its slot, through all steps', () => {
    everyChangeRun((of) => {
      const next = ownersOf(of.after);
      for (const document of documentsOf(of)) {
        for (const [vnode, row] of ownersOf(of.before).entries()) {
          for (const [slot, name] of row.entries()) {
            if (next[vnode]?.includes(name) !== true) continue;
            expect(ownersOf(document)[vnode]?.[slot]).toBe(name);
            expect(transitionReplicasOf(document)[vnode]?.[slot]).toBeUndefined();
          }
        }
      }
    });
  });

  // @rule 10
  it('keeps a majority of each key out of what moves at once, so that all who are filled can die (rule 10)', () => {
    let laterWaves = 0;
    everyChangeRun((of) => {
      laterWaves += of.waves.length - 1;
      const { replicas } = of.before;
      for (const document of documentsOf(of)) {
        for (const [vnode, row] of ownersOf(document).entries()) {
          const moving = row.filter(
            (_, slot) => transitionReplicasOf(document)[vnode]?.[slot] !== undefined,
          ).length;
          // Of one or two copies a majority is all; and so it is while there are fewer members than copies.
          if (replicas < 3 || row.length < replicas) expect(moving).toBeLessThanOrEqual(1);
          else expect(row.length - moving).toBeGreaterThan(replicas / 2);
        }
      }
    });
    expect(laterWaves).toBeGreaterThan(5);
  });

  it('has the owners of a key in as many zones as copies at every step', () => {
    const three = clusterOf(3);
    const before = {
      ...three,
      members: three.members.map((of, i) => ({ ...of, zone: must(['x', 'y', 'z'][i], 'a zone') })),
    };
    const zones = fc.array(fc.constantFrom('x', 'y', 'z'), { minLength: 2, maxLength: 5 });
    let laterWaves = 0;
    fc.assert(
      fc.property(zones, (its) => {
        const comers = its.map((zone, i) => pod(must(NAMES[3 + i], 'a name'), { zone }));
        const grown = runChange(before, { kind: 'join', members: comers });
        const shrunk = runChange(grown.after, { kind: 'leave', names: comers.map(({ name }) => name) });
        for (const of of [grown, shrunk]) {
          laterWaves += of.waves.length - 1;
          for (const document of documentsOf(of)) expect(new Set(zonesOf(document))).toEqual(new Set([3]));
        }
      }),
      { numRuns: 100 },
    );
    expect(laterWaves).toBeGreaterThan(50);
  });

  it('lets whoever comes be seen to join, and whoever goes to leave, and then nobody', () => {
    everyChangeRun(({ before, filling, waves, after }) => {
      const [old, next] = [membersOf(before), membersOf(after)];
      expect(membersOf(filling)).toEqual([...new Set([...old, ...next])].toSorted());
      const states = filling.members.map(({ name }) =>
        old.includes(name) ? (next.includes(name) ? 'active' : 'leaving') : 'joining',
      );
      expect(filling.members.map(({ state }) => state)).toEqual(states);
      const later = waves.flatMap((of, i) => (i === 0 ? [of.switching] : [of.filling, of.switching]));
      for (const { members } of later)
        expect(members.map(({ state }) => state)).toEqual(
          states.map((state) => (state === 'joining' ? 'active' : state)),
        );
      expect(after.members.every(({ state }) => state === 'active')).toBe(true);
    });
  });

  it('ends with the owners that the planner gives those who stay, and makes no copy more than that', () => {
    everyChangeRun(
      ({ before, filling, waves, after }) => {
        const plan = planned(before, membersOf(after), after);
        expect(sorted(ownersOf(after))).toEqual(sorted(plan));
        const was = ownersOf(before);
        const fresh = plan.flatMap((row, vnode) =>
          row.filter((name) => was[vnode]?.includes(name) === false).map((to) => ({ vnode, to })),
        );
        const transfers = transfersOf(filling);
        expect(transfers).toHaveLength(fresh.length);
        expect(transfers.map(({ vnode, to }) => `${vnode}/${to}`).toSorted()).toEqual(
          fresh.map(({ vnode, to }) => `${vnode}/${to}`).toSorted(),
        );
        for (const { vnode, slot, from, to } of transfers) {
          expect(was[vnode]?.[slot]).toBe(from);
          expect(ownersOf(after)[vnode]?.[slot]).toBe(to);
        }
        const made: Transfer[] = [];
        for (const wave of waves) {
          const later = wave.after.move === undefined ? [] : transfersOf(wave.after);
          const all = transfersOf(wave.filling);
          const its = all.slice(0, all.length - later.length);
          made.push(...its);
          // Where a copy is added there was nobody, so nobody is left to write to when it is read.
          expect(bySlot(transfersOf(wave.switching))).toEqual(
            bySlot([...its.filter(({ from }) => from !== undefined), ...later]),
          );
        }
        expect(bySlot(made)).toEqual(bySlot(transfers));
        expect(transfersOf(after)).toEqual([]);
      },
      ['join', 'leave', 'weight'],
    );
  });

  it('that is cancelled leaves the members, owners and weights of before', () => {
    everyChangeRun(({ before, filling }) => {
      expect(cancelChange(filling)).toEqual({ ...before, epoch: filling.epoch + 1 });
    });
  });

  it('that is cancelled in a later wave leaves all members, with what they have by then', () => {
    let seen = 0;
    everyChangeRun(({ before, waves }) => {
      for (const { filling } of waves.slice(1)) {
        seen++;
        const left = cancelChange(filling);
        expect(left.move).toBeUndefined();
        expect(ownersOf(left)).toEqual(ownersOf(filling));
        expect(membersOf(left)).toEqual(membersOf(filling));
        expect(left.members.every(({ state }) => state === 'active')).toBe(true);
        expect(left.members.filter(({ name }) => membersOf(before).includes(name))).toEqual(before.members);
      }
    });
    expect(seen).toBeGreaterThan(5);
  });

  it('of one member for another moves the slots of the one to the other and nothing else', () => {
    everyChangeRun(
      ({ change, before, filling, waves, after }) => {
        if (change.kind !== 'replace') return;
        expect(waves).toHaveLength(1);
        const { name, by } = change;
        expect(ownersOf(after)).toEqual(
          ownersOf(before).map((row) => row.map((of) => (of === name ? by.name : of))),
        );
        expect(transfersOf(filling).every(({ from, to }) => from === name && to === by.name)).toBe(true);
        expect(after.members.find((of) => of.name === by.name)).toEqual({ ...by, state: 'active' });
      },
      ['replace'],
    );
  });

  it('of one step has the same slots: of a dead member for another, or of weights that move nothing', () => {
    const seen = { replace: 0, weight: 0 };
    fc.assert(
      fc.property(aSequence, (life) => {
        for (const { change, before, after } of runSequence(life).singleSteps) {
          expect(validateTopology(after)).toBeUndefined();
          expect(decodeTopology(encodeTopology(after))).toEqual(after);
          expect(after.epoch).toBe(before.epoch + 1);
          if (change.kind === 'weight') {
            seen.weight++;
            expect(after.members).toEqual(
              before.members.map((of) => (of.name === change.name ? { ...of, weight: change.weight } : of)),
            );
            expect(after.owners).toEqual(before.owners);
            continue;
          }
          if (change.kind !== 'replace') throw new Error(`a leap of ${change.kind}`);
          seen.replace++;
          const { name, by } = change;
          expect(ownersOf(after)).toEqual(
            ownersOf(before).map((row) => row.map((of) => (of === name ? by.name : of))),
          );
          expect(after.members.filter((of) => of.name !== by.name)).toEqual(
            before.members.filter((of) => of.name !== name),
          );
          expect(after.members.find((of) => of.name === by.name)).toEqual({ ...by, state: 'refilling' });
        }
      }),
      { numRuns: 600 },
    );
    expect(Math.min(seen.replace, seen.weight)).toBeGreaterThan(30);
  });

  it('that cannot be is refused in words that fit the message that carries them', () => {
    const reasons = new Set<string>();
    fc.assert(
      fc.property(aSequence, (life) => {
        for (const reason of runSequence(life).refusals) reasons.add(reason);
      }),
      { numRuns: 300 },
    );
    expect(reasons.size).toBeGreaterThan(20);
    for (const reason of reasons) {
      expect(reason).toMatch(/^[ -~]{10,200}$/);
      expect(throughWire(reason)).toBe(reason);
    }
  });
});

describe('anything that is asked', { timeout: 30_000 }, () => {
  const someName = fc.oneof(anyName, fc.constantFrom('x'.repeat(63), '0'));
  const anyWeight = fc.oneof(
    fc.nat({ max: 255 }),
    fc.double(),
    fc.constantFrom(-1, 0, 65, NaN, Infinity, 1e300),
  );
  const anyPod = fc.record({
    name: someName,
    zone: fc.constantFrom('x', 'y'),
    weight: anyWeight,
    disk: fc.nat({ max: 12 }).map(disk),
  });
  const anything: fc.Arbitrary<Change> = fc.oneof(
    fc.record({ kind: fc.constant('join' as const), members: fc.array(anyPod, { maxLength: 4 }) }),
    fc.record({ kind: fc.constant('leave' as const), names: fc.array(someName, { maxLength: 10 }) }),
    fc.record({
      kind: fc.constant('replace' as const),
      name: someName,
      by: anyPod,
      isDead: fc.boolean(),
    }),
    fc.record({ kind: fc.constant('weight' as const), name: someName, weight: anyWeight }),
  );
  const steps: readonly ((topology: Topology) => Topology)[] = [
    (topology) => topology,
    cancelChange,
    (topology) => (topology.move?.phase === 'filling' ? switchReads(topology) : topology),
    (topology) => (topology.move?.phase === 'switching' ? finishChange(topology) : topology),
    withAllRefilled,
  ];

  it('at any time gives a sound document or a refusal, and nothing else', () => {
    const seen = { documents: 0, refusals: 0 };
    const asked = fc.array(fc.tuple(anything, fc.constantFrom(...steps)), { minLength: 1, maxLength: 8 });
    fc.assert(
      fc.property(aCluster, asked, (cluster, asks) => {
        let topology = cluster;
        for (const [change, step] of asks) {
          for (const make of [() => beginChange(topology, change), () => step(topology)]) {
            try {
              topology = make();
              expect(validateTopology(topology)).toBeUndefined();
              seen.documents++;
            } catch (error) {
              if (!(error instanceof ChangeRefused)) throw error;
              expect(error.message).toMatch(/^[ -~]{10,200}$/);
              seen.refusals++;
            }
          }
        }
      }),
      { numRuns: 1000 },
    );
    expect(seen.documents).toBeGreaterThan(1000);
    expect(seen.refusals).toBeGreaterThan(1000);
  });
});

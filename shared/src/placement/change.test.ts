import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { cases, runs } from '../../testing/cases.ts';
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
/** For each vnode, the number of zones that its owners span. */
const zonesOf = ({ members, owners }: Topology) =>
  owners.map((row) => new Set(row.map((index) => must(members[index], 'a member').zone)).size);
const bySlot = (transfers: readonly Transfer[]) =>
  transfers.toSorted((a, b) => a.vnode - b.vnode || a.slot - b.slot);

/** By vnode and slot, the slot's one or two nodes. */
const pairsOf = (topology: Topology) => {
  const owners = ownersOf(topology);
  return transitionReplicasOf(topology).map((row, vnode) =>
    row.map((transition, slot) =>
      [owners[vnode]?.[slot], transition].filter((name) => name !== undefined).toSorted(),
    ),
  );
};

describe('random membership changes', { timeout: 30_000 }, () => {
  it('every step of a change is a valid topology with the next epoch, and survives encoding', async () => {
    await everyChangeRun((run) => {
      const { before, waves } = run;
      const documents = documentsOf(run);
      for (const document of [...documents, ...waves.map(({ filling }) => cancelChange(filling))]) {
        expect(validateTopology(document)).toBeUndefined();
        expect(decodeTopology(encodeTopology(document))).toEqual(document);
        expect(document).toMatchObject({ cluster: before.cluster, replicas: before.replicas });
      }
      expect(documents.map(({ epoch }) => epoch - before.epoch)).toEqual(documents.map((_, i) => i + 1));
      for (const { filling, switching } of waves) {
        expect(filling.move?.since).toEqual(filling.epoch);
        expect(switching.move?.since).toEqual(filling.epoch);
      }
    });
  });

  it('a change reads the old owners while filling and the new owners after the switch', async () => {
    await everyChangeRun(({ waves, after: end }) => {
      for (const { before, filling, switching, after } of waves) {
        expect(ownersOf(filling)).toEqual(ownersOf(before));
        expect(ownersOf(switching)).toEqual(ownersOf(after));
        expect(filling.move?.phase).toBe('filling');
        expect(switching.move?.phase).toBe('switching');
        expect(after.move?.phase).toBe(after === end ? undefined : 'filling');
      }
    });
  });

  it('a moving slot has the same two nodes in both phases', async () => {
    await everyChangeRun(({ waves }) => {
      for (const { filling, switching } of waves) expect(pairsOf(switching)).toEqual(pairsOf(filling));
    });
  });

  it('an owner that stays keeps its slot through every step of a change', async () => {
    await everyChangeRun((run) => {
      const next = ownersOf(run.after);
      for (const document of documentsOf(run)) {
        for (const [vnode, row] of ownersOf(run.before).entries()) {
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
  it("each wave leaves a majority of every vnode's slots untouched (rule 10)", async () => {
    let laterWaves = 0;
    await everyChangeRun((run) => {
      laterWaves += run.waves.length - 1;
      const { replicas } = run.before;
      for (const document of documentsOf(run)) {
        for (const [vnode, row] of ownersOf(document).entries()) {
          const moving = row.filter(
            (_, slot) => transitionReplicasOf(document)[vnode]?.[slot] !== undefined,
          ).length;
          // With N < 3, or fewer members than N, a majority cannot be spared, so one slot moves at a time.
          if (replicas < 3 || row.length < replicas) expect(moving).toBeLessThanOrEqual(1);
          else expect(row.length - moving).toBeGreaterThan(replicas / 2);
        }
      }
    });
    expect(laterWaves).toBeGreaterThan(cases(5));
  });

  it('owners that span N zones before and after a change do so at every step', async () => {
    const three = clusterOf(3);
    const before = {
      ...three,
      members: three.members.map((member, i) => ({ ...member, zone: must(['x', 'y', 'z'][i], 'a zone') })),
    };
    const zones = fc.array(fc.constantFrom('x', 'y', 'z'), { minLength: 2, maxLength: 5 });
    let laterWaves = 0;
    await fc.assert(
      fc.property(zones, (drawn) => {
        const newcomers = drawn.map((zone, i) => pod(must(NAMES[3 + i], 'a name'), { zone }));
        const grown = runChange(before, { kind: 'join', members: newcomers });
        const shrunk = runChange(grown.after, { kind: 'leave', names: newcomers.map(({ name }) => name) });
        for (const run of [grown, shrunk]) {
          laterWaves += run.waves.length - 1;
          for (const document of documentsOf(run)) expect(new Set(zonesOf(document))).toEqual(new Set([3]));
        }
      }),
      runs(100),
    );
    expect(laterWaves).toBeGreaterThan(cases(50));
  });

  it('new members are joining and departing ones leaving during a change, and all are active after it', async () => {
    await everyChangeRun(({ before, filling, waves, after }) => {
      const [old, next] = [membersOf(before), membersOf(after)];
      expect(membersOf(filling)).toEqual([...new Set([...old, ...next])].toSorted());
      const states = filling.members.map(({ name }) =>
        old.includes(name) ? (next.includes(name) ? 'active' : 'leaving') : 'joining',
      );
      expect(filling.members.map(({ state }) => state)).toEqual(states);
      const later = waves.flatMap((wave, i) => (i === 0 ? [wave.switching] : [wave.filling, wave.switching]));
      for (const { members } of later)
        expect(members.map(({ state }) => state)).toEqual(
          states.map((state) => (state === 'joining' ? 'active' : state)),
        );
      expect(after.members.every(({ state }) => state === 'active')).toBe(true);
    });
  });

  it("a change ends with the planner's placement and makes no extra copy", async () => {
    await everyChangeRun(
      ({ before, filling, waves, after }) => {
        const plan = planned(before, membersOf(after), after);
        expect(sorted(ownersOf(after))).toEqual(sorted(plan));
        const previous = ownersOf(before);
        const fresh = plan.flatMap((row, vnode) =>
          row.filter((name) => previous[vnode]?.includes(name) === false).map((to) => ({ vnode, to })),
        );
        const transfers = transfersOf(filling);
        expect(transfers).toHaveLength(fresh.length);
        expect(transfers.map(({ vnode, to }) => `${vnode}/${to}`).toSorted()).toEqual(
          fresh.map(({ vnode, to }) => `${vnode}/${to}`).toSorted(),
        );
        for (const { vnode, slot, from, to } of transfers) {
          expect(previous[vnode]?.[slot]).toBe(from);
          expect(ownersOf(after)[vnode]?.[slot]).toBe(to);
        }
        const made: Transfer[] = [];
        for (const wave of waves) {
          const later = wave.after.move === undefined ? [] : transfersOf(wave.after);
          const all = transfersOf(wave.filling);
          const current = all.slice(0, all.length - later.length);
          made.push(...current);
          // An added slot has no former owner, so it has no transition replica after the switch.
          expect(bySlot(transfersOf(wave.switching))).toEqual(
            bySlot([...current.filter(({ from }) => from !== undefined), ...later]),
          );
        }
        expect(bySlot(made)).toEqual(bySlot(transfers));
        expect(transfersOf(after)).toEqual([]);
      },
      ['join', 'leave', 'weight'],
    );
  });

  it('cancelling the first wave restores the previous members, owners and weights', async () => {
    await everyChangeRun(({ before, filling }) => {
      expect(cancelChange(filling)).toEqual({ ...before, epoch: filling.epoch + 1 });
    });
  });

  it('cancelling a later wave keeps all members and the slots already moved', async () => {
    let seen = 0;
    await everyChangeRun(({ before, waves }) => {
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
    expect(seen).toBeGreaterThan(cases(5));
  });

  it("a replacement moves the old member's slots to the new one and nothing else", async () => {
    await everyChangeRun(
      ({ change, before, filling, waves, after }) => {
        if (change.kind !== 'replace') return;
        expect(waves).toHaveLength(1);
        const { name, by } = change;
        expect(ownersOf(after)).toEqual(
          ownersOf(before).map((row) => row.map((owner) => (owner === name ? by.name : owner))),
        );
        expect(transfersOf(filling).every(({ from, to }) => from === name && to === by.name)).toBe(true);
        expect(after.members.find((member) => member.name === by.name)).toEqual({ ...by, state: 'active' });
      },
      ['replace'],
    );
  });

  it('replacing a dead member, or a weight change that moves nothing, keeps all slots and takes one epoch', async () => {
    const seen = { replace: 0, weight: 0 };
    await fc.assert(
      fc.property(aSequence, (sequence) => {
        for (const { change, before, after } of runSequence(sequence).singleSteps) {
          expect(validateTopology(after)).toBeUndefined();
          expect(decodeTopology(encodeTopology(after))).toEqual(after);
          expect(after.epoch).toBe(before.epoch + 1);
          if (change.kind === 'weight') {
            seen.weight++;
            expect(after.members).toEqual(
              before.members.map((member) =>
                member.name === change.name ? { ...member, weight: change.weight } : member,
              ),
            );
            expect(after.owners).toEqual(before.owners);
            continue;
          }
          if (change.kind !== 'replace') throw new Error(`unexpected single-step ${change.kind}`);
          seen.replace++;
          const { name, by } = change;
          expect(ownersOf(after)).toEqual(
            ownersOf(before).map((row) => row.map((owner) => (owner === name ? by.name : owner))),
          );
          expect(after.members.filter((member) => member.name !== by.name)).toEqual(
            before.members.filter((member) => member.name !== name),
          );
          expect(after.members.find((member) => member.name === by.name)).toEqual({
            ...by,
            state: 'refilling',
          });
        }
      }),
      { numRuns: 600 },
    );
    expect(Math.min(seen.replace, seen.weight)).toBeGreaterThan(10);
  });

  it('every refusal reason fits a changeResponse', async () => {
    const reasons = new Set<string>();
    await fc.assert(
      fc.property(aSequence, (sequence) => {
        for (const reason of runSequence(sequence).refusals) reasons.add(reason);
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

describe('arbitrary change requests', { timeout: 30_000 }, () => {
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

  it('any change request in any phase yields a valid topology or a refusal', async () => {
    const seen = { documents: 0, refusals: 0 };
    const anyRequests = fc.array(fc.tuple(anything, fc.constantFrom(...steps)), {
      minLength: 1,
      maxLength: 8,
    });
    await fc.assert(
      fc.property(aCluster, anyRequests, (cluster, requests) => {
        let topology = cluster;
        for (const [change, step] of requests) {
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
      runs(1000),
    );
    expect(seen.documents).toBeGreaterThan(cases(1000));
    expect(seen.refusals).toBeGreaterThan(cases(1000));
  });
});

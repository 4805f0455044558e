import * as fc from 'fast-check';
import { expect } from 'vitest';
import { cases, runs } from './cases.ts';
import { must } from '../src/assert.ts';
import { Reader, Writer } from '../src/codec/bytes.ts';
import { sipKey } from '../src/hash/siphash.ts';
import { changeResponse } from '../src/protocol/operator-node/change-request.ts';
import {
  beginChange,
  type Candidate,
  type Change,
  ChangeRefused,
  finishChange,
  switchReads,
} from '../src/placement/change.ts';
import { foundTopology } from '../src/ring/founding.ts';
import { planPlacement } from '../src/placement/planner.ts';
import { NO_NODE, type Topology } from '../src/ring/topology.ts';

/** Builders of clusters, and of membership changes run from start to finish. */
const KEY = sipKey(new Uint8Array(16));
export const disk = (n: number) => n.toString(16).padStart(32, '0');
export const pod = (name: string, more: Partial<Candidate> = {}): Candidate => ({
  name,
  disk: disk(1000 + (Number.parseInt(name, 36) || 0)),
  zone: 'z',
  weight: 1,
  ...more,
});

/** Epoch 1 of members a, b, c, ... */
export function clusterOf(count: number, size: { vnodes?: number; replicas?: number } = {}): Topology {
  const members = Array.from({ length: count }, (_, i) => ({
    name: String.fromCharCode(97 + i),
    zone: 'z',
    weight: 1,
  }));
  const config = { cluster: 'circlet', vnodes: 16, replicas: 3, ...size, members };
  return foundTopology(
    KEY,
    config,
    members.map((_, i) => disk(i + 1)),
  );
}

const namesIn = ({ members }: Topology, row: readonly number[]) =>
  row.map((index) => (index === NO_NODE ? undefined : must(members[index], 'a member').name));
export const ownersOf = (topology: Topology) => topology.owners.map((row) => namesIn(topology, row));
export const transitionReplicasOf = (topology: Topology) =>
  topology.move?.transitionReplicas.map((row) => namesIn(topology, row)) ?? [];
export const membersOf = ({ members }: Topology) => members.map(({ name }) => name);

/** All topologies of one change, from start to finish. */
export interface ChangeRun {
  readonly change: Change;
  readonly before: Topology;
  /** `filling` and `switching` are those of the first wave. */
  readonly filling: Topology;
  readonly switching: Topology;
  readonly waves: readonly Wave[];
  readonly after: Topology;
}

interface Wave {
  readonly before: Topology;
  readonly filling: Topology;
  readonly switching: Topology;
  readonly after: Topology;
}

export function runChange(before: Topology, change: Change): ChangeRun {
  const first = waveOf(before, beginChange(before, change));
  const waves = [first];
  let last = first;
  while (last.after.move !== undefined) {
    last = waveOf(last.switching, last.after);
    waves.push(last);
  }
  return { change, before, filling: first.filling, switching: first.switching, waves, after: last.after };
}

function waveOf(before: Topology, filling: Topology): Wave {
  const switching = switchReads(filling);
  return { before, filling, switching, after: finishChange(switching) };
}

export const documentsOf = ({ waves, after }: ChangeRun) => [
  ...waves.flatMap(({ filling, switching }) => [filling, switching]),
  after,
];

/** Returns the placement that the planner gives the remaining members. */
export function planned(
  before: Topology,
  staying: readonly string[],
  from: Topology,
): (string | undefined)[][] {
  const members = from.members.filter(({ name }) => staying.includes(name));
  const size = { vnodes: before.owners.length, replicas: before.replicas };
  const owners = ownersOf(before).map((row) => row.map((name) => must(name, 'an owner')));
  return planPlacement(owners, members, size).map((row) => [...row]);
}

export const withAllRefilled = (topology: Topology): Topology => ({
  ...topology,
  epoch: topology.epoch + 1,
  members: topology.members.map((member) =>
    member.state === 'refilling' ? { ...member, state: 'active' as const } : member,
  ),
});

/** Returns the reason after a round trip through a `changeResponse`. */
export function throughWire(reason: string): string {
  const writer = new Writer();
  const response = { id: 1, status: 'refused' as const, digest: '0'.repeat(16), document: new Uint8Array(0) };
  changeResponse.write(writer, { ...response, reason });
  return changeResponse.read(new Reader(writer.finish())).reason;
}

// ---- sequences of changes ----

export const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j'];
export const anyName = fc.constantFrom(...NAMES);
const oftenAMember = fc.constantFrom(...NAMES.slice(0, 5));
const aWeight = fc.integer({ min: 1, max: 4 });
const aPod = fc
  .record({ name: anyName, zone: fc.constantFrom('x', 'y', 'z'), weight: aWeight, serial: fc.nat(2 ** 30) })
  .map(({ serial, ...fields }) => ({ ...fields, disk: disk(serial) }));
const aChange: fc.Arbitrary<Change> = fc.oneof(
  fc.record({
    kind: fc.constant('join' as const),
    members: fc.uniqueArray(aPod, { minLength: 1, maxLength: 3, selector: ({ name }) => name }),
  }),
  fc.record({
    kind: fc.constant('leave' as const),
    names: fc.uniqueArray(oftenAMember, { minLength: 1, maxLength: 2 }),
  }),
  fc.record({ kind: fc.constant('replace' as const), name: oftenAMember, by: aPod, isDead: fc.boolean() }),
  fc.record({ kind: fc.constant('weight' as const), name: oftenAMember, weight: aWeight }),
);

export const aCluster = fc
  .record({
    vnodes: fc.constantFrom(1, 2, 8, 32),
    replicas: fc.integer({ min: 1, max: 5 }),
    members: fc.uniqueArray(aPod, { minLength: 1, maxLength: 7, selector: ({ name }) => name, size: 'max' }),
  })
  .map(({ members, ...size }) => {
    const inOrder = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    return foundTopology(
      KEY,
      { cluster: 'circlet', ...size, members: inOrder },
      inOrder.map((member) => member.disk),
    );
  });

export const aSequence = fc.record({
  cluster: aCluster,
  changes: fc.array(aChange, { minLength: 1, maxLength: 8, size: 'max' }),
});

interface SequenceResult {
  readonly runs: readonly ChangeRun[];
  /** Changes that take one step: replacing a dead member, or a new weight that moves nothing. */
  readonly singleSteps: readonly {
    readonly change: Change;
    readonly before: Topology;
    readonly after: Topology;
  }[];
  readonly refusals: readonly string[];
}

export function runSequence({
  cluster,
  changes,
}: {
  cluster: Topology;
  changes: readonly Change[];
}): SequenceResult {
  const changeRuns: ChangeRun[] = [];
  const singleSteps: { change: Change; before: Topology; after: Topology }[] = [];
  const refusals: string[] = [];
  let topology = cluster;
  for (const change of changes) {
    const before = topology;
    let first: Topology;
    try {
      first = beginChange(before, change);
    } catch (error) {
      if (!(error instanceof ChangeRefused)) throw error;
      refusals.push(error.message);
      continue;
    }
    if (first.move === undefined) {
      singleSteps.push({ change, before, after: first });
      topology = withAllRefilled(first);
    } else {
      const run = runChange(before, change);
      changeRuns.push(run);
      topology = run.after;
    }
  }
  return { runs: changeRuns, singleSteps, refusals };
}

const KINDS: readonly Change['kind'][] = ['join', 'leave', 'replace', 'weight'];

/** Checks every change in many random sequences, and that there were enough of them. */
export async function everyChangeRun(check: (run: ChangeRun) => void, kinds = KINDS): Promise<void> {
  let count = 0;
  await fc.assert(
    fc.property(aSequence, (sequence) => {
      for (const run of runSequence(sequence).runs) {
        if (!kinds.includes(run.change.kind)) continue;
        count++;
        check(run);
      }
    }),
    runs(1200 / kinds.length),
  );
  // With all cases the four kinds yield 243 changes, give or take 16, so this bound leaves a wide margin.
  expect(count).toBeGreaterThan(cases(40 * kinds.length));
}

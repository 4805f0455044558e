import type { Reading } from '@circlet/otel/metrics/instruments.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/heartbeat.ts';
import type { Obstacle } from '@circlet/shared/protocol/reaping.ts';
import type { Member, Topology } from '@circlet/shared/ring/topology.ts';
import type { Figures, NodeReport } from '../core/node.ts';

/** What operators watch of a pod, from what it says of itself anyway. */
export interface Watched {
  readonly pulse: NodeReport;
  readonly topology: Topology | undefined;
  readonly figures: Figures;
  /** Undefined with an engine that uses no disk. */
  readonly diskAvailable: number | undefined;
}

export function readingsOf({ pulse, topology, figures, diskAvailable }: Watched): readonly Reading[] {
  const { hintsHeld, filling, reaping } = pulse;
  return [
    { name: 'circlet.hint.count', value: sum(hintsHeld.map(({ keys }) => keys)) },
    { name: 'circlet.hint.size', value: sum(hintsHeld.map(({ bytes }) => bytes)) },
    {
      name: 'circlet.hint.age',
      value: Math.max(0, ...hintsHeld.map(({ oldestAgeMs }) => oldestAgeMs)) / 1000,
    },
    { name: 'circlet.hint.holder.count', value: figures.hintHolders },
    { name: 'circlet.repair.compared', value: figures.compared },
    { name: 'circlet.repair.repaired', value: figures.repaired },
    { name: 'circlet.store.size', value: pulse.bytes },
    { name: 'circlet.store.keys', value: pulse.keys },
    { name: 'circlet.transfer.count', value: filling.left },
    { name: 'circlet.reap.row.count', value: reaping.dead },
    ...OBSTACLES.map((obstacle) => ({
      name: 'circlet.reap.blocked' as const,
      value: Number(obstacle === 'change' ? topology?.move !== undefined : obstacle === reaping.waitsFor),
      attributes: { 'circlet.reap.obstacle': obstacle },
    })),
    ...(diskAvailable === undefined
      ? []
      : [{ name: 'circlet.disk.available' as const, value: diskAvailable }]),
    ...(topology === undefined ? [] : readingsOfCluster(topology, pulse)),
  ];
}

function readingsOfCluster({ members, reaped }: Topology, pulse: NodeReport): readonly Reading[] {
  const verdicts = new Map(pulse.members.map(({ name, status }) => [name, status]));
  // That a member cannot be reached is worse than whatever it was about.
  const states = members.map(({ name, state }): MemberState => {
    const verdict = verdicts.get(name) ?? 'alive';
    return verdict === 'alive' ? state : verdict;
  });
  return [
    ...MEMBER_STATES.map((state) => ({
      name: 'circlet.member.count' as const,
      value: states.filter((of) => of === state).length,
      attributes: { 'circlet.member.state': state },
    })),
    ...(reaped === undefined
      ? []
      : [{ name: 'circlet.reap.age' as const, value: Math.max(0, pulse.wallMs - reaped.atMs) / 1000 }]),
  ];
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, n) => total + n, 0);
}

type MemberState = Member['state'] | Exclude<HeartbeatAck['members'][number]['status'], 'alive'>;

/** All of them are told each time, so that an alert needs no rule for what is missing. */
const MEMBER_STATES = Object.keys({
  active: true,
  joining: true,
  leaving: true,
  refilling: true,
  suspect: true,
  down: true,
} satisfies Record<MemberState, true>) as readonly MemberState[];

/** `change`: members or their weights are being changed. No pod waits for that alone, and no round begins meanwhile. */
type Blocking = Exclude<Obstacle, 'nothing'> | 'change';

const OBSTACLES = Object.keys({
  start: true,
  hints: true,
  space: true,
  clock: true,
  change: true,
} satisfies Record<Blocking, true>) as readonly Blocking[];

import type { MetricSample } from '@circlet/otel/metrics/instruments.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import type { Obstacle } from '@circlet/shared/protocol/node-node/reaping.ts';
import type { Member, Topology } from '@circlet/shared/ring/topology.ts';
import type { LastBackups } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { NodeReport } from '../core/components.ts';
import type { NodeStats } from '../core/node.ts';

/** The inputs for a storage node's metrics. The node already maintains all of them. */
export interface NodeMetricsInput {
  readonly report: NodeReport;
  readonly topology: Topology | undefined;
  readonly stats: NodeStats;
  /** Undefined with an engine that uses no disk. */
  readonly diskAvailable: number | undefined;
  /** Undefined if the node makes no backups. */
  readonly backups?: LastBackups | undefined;
}

export function nodeMetrics({
  report,
  topology,
  stats,
  diskAvailable,
  backups,
}: NodeMetricsInput): readonly MetricSample[] {
  const { hintsHeld, filling, reaping } = report;
  return [
    { name: 'circlet.hint.count', value: sum(hintsHeld.map(({ keys }) => keys)) },
    { name: 'circlet.hint.size', value: sum(hintsHeld.map(({ bytes }) => bytes)) },
    {
      name: 'circlet.hint.age',
      value: Math.max(0, ...hintsHeld.map(({ oldestAgeMs }) => oldestAgeMs)) / 1000,
    },
    { name: 'circlet.hint.holder.count', value: stats.hintHolders },
    { name: 'circlet.intent.count', value: stats.intents?.keys ?? 0 },
    { name: 'circlet.intent.age', value: (stats.intents?.oldestAgeMs ?? 0) / 1000 },
    { name: 'circlet.repair.compared', value: stats.compared },
    { name: 'circlet.repair.repaired', value: stats.repaired },
    { name: 'circlet.store.size', value: report.bytes },
    { name: 'circlet.store.keys', value: report.keys },
    ...(stats.liveKeys === undefined
      ? []
      : [{ name: 'circlet.store.live.keys' as const, value: stats.liveKeys }]),
    { name: 'circlet.transfer.count', value: filling.left },
    { name: 'circlet.majority.lost.time', value: (stats.majorityLoss?.atMs ?? 0) / 1000 },
    { name: 'circlet.reap.row.count', value: reaping.dead },
    ...OBSTACLES.map((obstacle) => ({
      name: 'circlet.reap.blocked' as const,
      value: Number(obstacle === 'change' ? topology?.move !== undefined : obstacle === reaping.waitsFor),
      attributes: { 'circlet.reap.obstacle': obstacle },
    })),
    ...(diskAvailable === undefined
      ? []
      : [{ name: 'circlet.disk.available' as const, value: diskAvailable }]),
    ...(backups === undefined
      ? []
      : [
          { name: 'circlet.backup.complete.time' as const, value: backups.completeMs / 1000 },
          { name: 'circlet.backup.interval' as const, value: backups.everyMs / 1000 },
        ]),
    ...(topology === undefined ? [] : clusterMetrics(topology, report)),
  ];
}

function clusterMetrics({ members, reaped }: Topology, report: NodeReport): readonly MetricSample[] {
  const liveness = new Map(report.members.map(({ name, status }) => [name, status]));
  // A member that is suspect or down is counted as that, whatever its state in the topology.
  const states = members.map(({ name, state }): MemberState => {
    const status = liveness.get(name) ?? 'alive';
    return status === 'alive' ? state : status;
  });
  return [
    ...MEMBER_STATES.map((state) => ({
      name: 'circlet.member.count' as const,
      value: states.filter((each) => each === state).length,
      attributes: { 'circlet.member.state': state },
    })),
    ...(reaped === undefined
      ? []
      : [{ name: 'circlet.reap.age' as const, value: Math.max(0, report.wallMs - reaped.atMs) / 1000 }]),
  ];
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, n) => total + n, 0);
}

type MemberState = Member['state'] | Exclude<HeartbeatAck['members'][number]['status'], 'alive'>;

/** Every state is exported on each scrape, so that alerts need no rule for missing series. */
const MEMBER_STATES = Object.keys({
  active: true,
  joining: true,
  leaving: true,
  refilling: true,
  suspect: true,
  down: true,
} satisfies Record<MemberState, true>) as readonly MemberState[];

/**
 * `change`: a membership or weight change is running. It blocks rounds for the whole cluster, so no single
 * node reports it.
 */
type ReapBlocker = Exclude<Obstacle, 'nothing'> | 'change';

const OBSTACLES = Object.keys({
  start: true,
  hints: true,
  space: true,
  clock: true,
  change: true,
} satisfies Record<ReapBlocker, true>) as readonly ReapBlocker[];

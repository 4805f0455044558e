import { adviceOn } from '@circlet/shared/api/alarms.ts';
import { busCauseOf, causeOf, consequencesOf, formatPercent } from '@circlet/shared/api/availability.ts';
import type { ClusterSummary, NodeList } from '@circlet/shared/api/cluster.ts';
import { MISSING_STORE_ADVICE, type WithStore } from '@circlet/shared/api/missing-stores.ts';
import { SLOW_NODE_ADVICE, slownessOf } from '@circlet/shared/api/slow-nodes.ts';
import { unevenZones, zoneWithHalf } from '@circlet/shared/api/zones.ts';
import { formatDuration, formatTime, listOf, plural } from '../ui/format.ts';
import { isNotReady } from '../ui/node-health.ts';

export type Node = WithStore<NodeList['nodes'][number]>;

/** A conclusion about the cluster, and the reason or advice that goes with it. */
export interface Finding {
  readonly tone: 'good' | 'warn' | 'bad';
  readonly title: string;
  readonly detail: string;
}

const OLD_HINT_MS = 3_600_000;

/** Says whether the cluster is serving. It needs only the summary, which every token may read. */
export function verdictOf(summary: ClusterSummary, nodes: readonly Node[] = []): Finding {
  const { outage, unavailable, replicas, replicasChange, alarms = [] } = summary;
  const { up, down } = summary.nodes;
  const bus = busCauseOf(summary);
  if (outage !== undefined) {
    const isMisnamed = outage.reason === 'disk_full' && nodes.some(({ storeMissing }) => storeMissing);
    const cause = bus ?? (isMisnamed ? causeOf(nodes).join('') : outage.detail);
    const consequences = unavailable
      ? consequencesOf(unavailable)
      : ['Writes with the default quorum fail, and reads may too.'];
    return { tone: 'bad', title: 'Not serving writes', detail: [cause, ...consequences].join(' ') };
  }
  if (unavailable !== undefined) {
    const { write, quorumRead, atomic } = unavailable;
    return {
      tone: 'bad',
      title: `${formatPercent(Math.max(write, quorumRead, atomic))} of keys lack a quorum`,
      detail: [...(bus === undefined ? causeOf(nodes) : [bus]), ...consequencesOf(unavailable)].join(' '),
    };
  }
  if (down === 0 && alarms.length > 0) {
    const detail = 'Every node is up, but the cluster needs attention.';
    return { tone: 'warn', title: `Serving, with ${plural(alarms.length, 'alarm')}`, detail };
  }
  if (down === 0) {
    const detail = `Every node is up. Each write goes to ${plural(Math.min(replicas, up), 'node')}.`;
    return { tone: 'good', title: 'Serving', detail };
  }
  // The coordinator may not have noticed yet what is unavailable.
  const least = replicasChange === undefined ? replicas : Math.min(replicasChange.from, replicasChange.to);
  const hasQuorums = least - down > least / 2;
  return {
    tone: 'warn',
    title: `Serving, with ${down} of ${up + down} nodes unavailable`,
    detail: hasQuorums
      ? 'A majority of the owners of every key is up, so reads and writes continue.'
      : 'The coordinator reports no unavailable keys. Requests can fail for a key once most of its owners are down.',
  };
}

/** Returns what an operator should know about these nodes, the gravest first. */
export function warningsOf(nodes: readonly Node[]): readonly Finding[] {
  const about = (
    holds: (node: Node) => boolean,
    tone: Finding['tone'],
    [one, many]: readonly [string, string],
    detail: string,
  ): Finding[] => {
    const names = nodes
      .filter(holds)
      .map(({ name, downSince }) =>
        downSince === undefined ? name : `${name} (down since ${formatTime(downSince)})`,
      );
    return names.length === 0
      ? []
      : [{ tone, title: `${listOf(names)} ${names.length === 1 ? one : many}.`, detail }];
  };
  return [
    ...about(
      ({ storeMissing }) => storeMissing === true,
      'bad',
      ['runs on files that were deleted or replaced', 'run on files that were deleted or replaced'],
      MISSING_STORE_ADVICE,
    ),
    ...lostMajority(nodes),
    ...about(
      ({ diskFull }) => diskFull === true,
      'bad',
      ['has a full disk', 'have full disks'],
      'A full node serves reads, and takes writes again when its volume has room.',
    ),
    ...about(
      (node) => node.status !== 'alive' && !isNotReady(node),
      'warn',
      ['does not answer', 'do not answer'],
      'A node that returns catches up from the hints that fallbacks kept for it, and by anti-entropy.',
    ),
    ...about(
      isNotReady,
      'warn',
      ['is not ready', 'are not ready'],
      'Such a node has just started, or its disk is not the one that the cluster knows.',
    ),
    ...nodes.flatMap(({ name, slow }): Finding[] =>
      slow === undefined ? [] : [{ tone: 'warn', title: slownessOf(name, slow), detail: SLOW_NODE_ADVICE }],
    ),
    ...about(
      ({ hints }) => (hints.oldestAgeMs ?? 0) > OLD_HINT_MS,
      'warn',
      ['holds old hints', 'hold old hints'],
      `Some have waited for their owner for over ${formatDuration(OLD_HINT_MS)}. The command "circlet hints" shows why.`,
    ),
  ];
}

/** Returns what is wrong with how all the nodes are spread over zones. */
export function zoneWarningsOf(nodes: readonly Node[], replicas: number): readonly Finding[] {
  const details = {
    'One zone is too large.': zoneWithHalf(nodes),
    'The zones are uneven.': unevenZones(nodes, replicas),
  };
  return Object.entries(details).flatMap(([title, detail]) =>
    detail === undefined ? [] : [{ tone: 'warn', title, detail }],
  );
}

/** Returns what an operator should know about the cluster as a whole, the gravest first. */
export function clusterWarningsOf(summary: ClusterSummary, nowMs: number): readonly Finding[] {
  const { alarms = [], expiring = [] } = summary;
  return [
    ...alarms.map((alarm): Finding => ({ tone: 'bad', title: alarm.text, detail: adviceOn(alarm) })),
    ...expiring.map(({ kind, name, expiresAt }): Finding => {
      const leftMs = Date.parse(expiresAt) - nowMs;
      const when = leftMs > 0 ? `expires in ${formatDuration(leftMs)}` : 'has expired';
      return {
        tone: leftMs > 0 ? 'warn' : 'bad',
        title: `The ${kind === 'ca' ? 'CA' : kind} of ${name} ${when}.`,
        detail: 'See "Expiry" in docs/operations/security.md.',
      };
    }),
    ...backupWarningsOf(summary),
  ];
}

function backupWarningsOf({ backups }: ClusterSummary): readonly Finding[] {
  if (backups === undefined) return [];
  const degraded = backups.lastDegradedAt === null ? '' : 'The newest degraded backup can be restored. ';
  const detail = `${degraded}The command "circlet backup --all" makes a complete one, or says what prevents it.`;
  const title =
    backups.lastCompleteAt === null ? 'The cluster has no complete backup.' : 'A complete backup is overdue.';
  const warnings = [
    backups.lastTornAt !== undefined && {
      title: 'The newest backup is torn.',
      detail:
        'It may hold half a transaction. Look for backup_torn or row_suspect in the logs of the nodes, and back up again.',
    },
    backups.overdue && { title, detail },
  ];
  return warnings.filter((each) => each !== false).map((each) => ({ tone: 'warn', ...each }));
}

function lostMajority(nodes: readonly Node[]): Finding[] {
  const losses = nodes.flatMap(({ majorityLost }) => majorityLost ?? []);
  if (losses.length === 0) return [];
  const latest = losses
    .flatMap(({ at }) => at ?? [])
    .toSorted()
    .at(-1);
  const when = latest === undefined ? '' : ` on ${latest.slice(0, 10)} at ${latest.slice(11, 16)} UTC`;
  const names = [...new Set(losses.flatMap((loss) => loss.nodes))].toSorted();
  return [
    {
      tone: 'bad',
      title: `A majority of the replicas of some vnodes lost data${when}.`,
      detail: `The data was on ${listOf(names)}. Atomic keys may have gone back to earlier values: see "Lost majority" in docs/operations/recovery.md.`,
    },
  ];
}

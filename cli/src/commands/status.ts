import { adviceOn } from '@circlet/shared/api/alarms.ts';
import { BUS_RECOVERING, busCauseOf, causeOf, consequencesOf } from '@circlet/shared/api/availability.ts';
import { adviceOnMembers } from '@circlet/shared/api/change-advice.ts';
import {
  MISSING_STORE_ADVICE,
  withMissingStores,
  type WithStore,
} from '@circlet/shared/api/missing-stores.ts';
import { SLOW_NODE_ADVICE, slownessOf } from '@circlet/shared/api/slow-nodes.ts';
import { unevenZones, zoneWithHalf } from '@circlet/shared/api/zones.ts';
import type { ClusterInfo, NodeInfo } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { statusOf } from '../support/client-results.ts';
import { formatDuration } from '../output/duration.ts';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { expiryWarnings } from '../output/expiring.ts';
import { explaining } from '../output/failure.ts';
import { formatBytes, formatCount, formatReplicasChange, plural, printable } from '../output/human.ts';
import { type GlobalOptions, clientFrom } from '../support/settings.ts';
import { type Column, formatTable } from '../output/table.ts';
import { paint, sayWarning, writeData, writeJson } from '../output/terminal.ts';
import { backupLine, backupWarnings } from '../output/backup-line.ts';
import { busOutageOf, busSplitWarnings } from '../output/bus-outage.ts';
import { intentLine } from '../output/intent-line.ts';
import { backlogLines, jobLines } from '../output/job-lines.ts';
import { majorityLossWarnings } from '../output/majority-loss.ts';
import { reapLine } from '../output/reap-line.ts';
import { zoneLine } from '../output/zone-line.ts';
import { loadOf, loadTable } from '../support/load.ts';
import { recentOf, recentTables } from '../support/recent.ts';

type Node = WithStore<NodeInfo>;

export function addStatus(program: Command): void {
  const command = program
    .command('status')
    .summary('show what is unavailable, the nodes, the load, and recent failures and events')
    .description(
      'Show what is unavailable, the nodes, the busiest callers, buckets and keys, and recent failures and events. STATE is two letters: U up, W waiting to be ready, S suspect, D down or ? unknown, and ' +
        'N normal, J joining, L leaving or R refilling a lost disk. KEYS leaves out deleted and expired keys. A line below the nodes shows how much deleted data awaits reaping, and what blocks it. ' +
        'Exits with 6 when keys are unavailable, a node is down, not ready or read-only, or an alarm lasts; standard error says why. ' +
        'Exits with 5 when the coordinator does not respond, or has not received the topology since it started.',
    );
  command.action(async () => {
    process.exitCode = await showStatus(command.optsWithGlobals<GlobalOptions>());
  });
}

async function showStatus(options: GlobalOptions): Promise<ExitCode> {
  const client = clientFrom(options);
  const [cluster, listed] = await explaining(
    'read the status',
    Promise.all([client.cluster(), client.nodes()]),
  );
  const isBusDown = busOutageOf(cluster) !== undefined;
  const recent = await recentOf(client);
  // Last, because it can use up a token's rate limit.
  const load = await loadOf(options);
  const nodes = withMissingStores(
    listed.map((node) => ({ ...node, status: isBusDown ? 'unknown' : statusOf(node) })),
    recent.events,
  );
  if (options.o === 'json') await writeJson({ ...documentOf(cluster, nodes), ...recent, load });
  else {
    const table =
      unavailableLines(cluster, nodes) +
      headerOf(cluster, nodes.length) +
      formatTable([...columnsFor(nodes), ...engineColumn(nodes), ...versionColumn(cluster, nodes)], nodes);
    await writeData(
      isBusDown
        ? table
        : table +
            adviceLines(cluster, nodes) +
            zoneLine(cluster, nodes) +
            backlogLines(nodes) +
            jobLines(nodes) +
            intentLine(nodes) +
            backupLine(cluster, Date.now()) +
            reapLine(cluster, nodes, Date.now()),
    );
    await writeData(loadTable(load) + recentTables(recent, Date.now()));
  }
  const problems = [
    ...(isBusDown || cluster.busRecovering !== true ? [] : [BUS_RECOVERING]),
    ...outageOf(cluster, nodes),
    ...(isBusDown ? [] : nodeProblemsOf(nodes)),
    ...(cluster.alarms ?? []).map((alarm) => printable(`${alarm.text} ${adviceOn(alarm)}`)),
  ];
  for (const line of [...busSplitWarnings(cluster), ...problems, ...majorityLossWarnings(nodes, Date.now())])
    sayWarning(line);
  for (const { name, slow } of isBusDown ? [] : nodes)
    if (slow !== undefined) sayWarning(printable(`${slownessOf(name, slow)} ${SLOW_NODE_ADVICE}`));
  if (problems.length === 0 && nodes.length < cluster.replicas)
    sayWarning(`The cluster has fewer nodes than its ${cluster.replicas} replicas: w=all fails.`);
  for (const line of [...backupWarnings(cluster), ...expiryWarnings(cluster, Date.now())]) sayWarning(line);
  for (const warning of [unevenZones(nodes, cluster.replicas), zoneWithHalf(nodes)])
    if (warning !== undefined) sayWarning(printable(warning));
  return problems.length === 0 ? EXIT.ok : EXIT.degraded;
}

function unavailableLines(cluster: ClusterInfo, nodes: readonly NodeInfo[]): string {
  const consequences = cluster.unavailable === undefined ? [] : consequencesOf(cluster.unavailable);
  const bus = busCauseOf(cluster);
  const lines = bus === undefined ? [...consequences, ...causeOf(nodes)] : [bus, ...consequences];
  return lines.length === 0 ? '' : `${paint('red', lines.map(printable).join('\n'))}\n\n`;
}

/** Says what to do about members that are down or cannot write. */
function adviceLines(cluster: ClusterInfo, nodes: readonly NodeInfo[]): string {
  if (busCauseOf(cluster) !== undefined) return '';
  const down = nodes.filter(({ status, removed }) => status === 'down' && removed !== true);
  if (down.length === 0 && !nodes.some(({ readOnly }) => readOnly)) return '';
  const alive = nodes.filter(({ status }) => status !== 'down');
  const lostZone = down.find(({ zone }) => !alive.some((node) => node.zone === zone))?.zone;
  const waiting =
    lostZone === undefined || down.length === 1 || alive.length === 0
      ? []
      : [`All of zone ${lostZone} is down. If it will come back, wait: it then catches up by itself.`];
  return [...waiting, ...adviceOnMembers(cluster, nodes)].map((line) => `${printable(line)}\n`).join('');
}

function outageOf({ outage, unavailable }: ClusterInfo, nodes: readonly Node[]): string[] {
  const isMisnamed = outage?.reason === 'disk_full' && nodes.some(({ storeMissing }) => storeMissing);
  if (outage !== undefined && !isMisnamed)
    return [`Writes fail (${printable(outage.reason)}). ${printable(outage.detail)}`];
  return unavailable === undefined ? [] : consequencesOf(unavailable).slice(0, 1);
}

/** The node conditions that make the cluster degraded, each with advice for the operator. */
const NODE_PROBLEMS = [
  {
    holds: ({ storeMissing }: Node) => storeMissing === true,
    is: 'running on files that were deleted or replaced',
    advice: ` ${MISSING_STORE_ADVICE}`,
  },
  {
    holds: ({ status, removed }: NodeInfo) => status === 'down' && removed !== true,
    is: 'down',
    advice: '',
  },
  {
    holds: ({ removed }: NodeInfo) => removed === true,
    is: 'being removed',
    advice: ' "circlet cluster watch" shows when all keys have their copies again.',
  },
  {
    holds: ({ status }: NodeInfo) => status === 'unready',
    is: 'up but not ready',
    advice:
      ' Unless such a node has just started, the cluster does not recognise its disk. A majority of the members admits a new disk ' +
      'automatically; if the majority is lost, restore the cluster (docs/operations/backup.md).',
  },
  {
    holds: ({ diskFull }: NodeInfo) => diskFull === true,
    is: 'out of disk space',
    advice:
      ' Reads continue; writes resume when the volume or its quota has room. Expired values are freed within minutes, but only while all their owners are up. ' +
      'You can also delete keys, or add a node ("Full disk" in docs/operations/recovery.md).',
  },
];

function nodeProblemsOf(nodes: readonly Node[]): string[] {
  return NODE_PROBLEMS.flatMap(({ holds, is, advice }) => {
    const names = nodes.filter(holds).map(({ name }) => printable(name));
    if (names.length === 0) return [];
    return [`${plural(names.length, 'node is', 'nodes are')} ${is}: ${names.join(', ')}.${advice}`];
  });
}

const STATUS_LETTER: Readonly<Record<string, string>> = { alive: 'U', unready: 'W', suspect: 'S', down: 'D' };
const STATE_LETTER: Readonly<Record<string, string>> = {
  active: 'N',
  joining: 'J',
  leaving: 'L',
  refilling: 'R',
};

/**
 * Returns a two-letter code like that of Cassandra's `nodetool status`, with `?` for an unknown status or
 * state.
 */
function stateCode({ status, state }: Pick<NodeInfo, 'status' | 'state'>): string {
  return (STATUS_LETTER[status] ?? '?') + (STATE_LETTER[state] ?? '?');
}

function headerOf(cluster: ClusterInfo, nodes: number): string {
  const facts = [
    `cluster ${printable(cluster.clusterId)}`,
    `epoch ${cluster.epoch}`,
    cluster.replicasChange === undefined
      ? `N=${cluster.replicas}`
      : formatReplicasChange(cluster.replicasChange),
    plural(cluster.partitions, 'vnode'),
    plural(nodes, 'node'),
    `version ${printable(cluster.version)}`,
  ];
  return `${facts.join('  ')}\n`;
}

const orDash = (value: number | null, format: (value: number) => string): string =>
  value === null ? '-' : format(value);

const COLUMNS: readonly Column<NodeInfo>[] = [
  { title: 'STATE', value: stateCode, paint: (cell, node) => paint(colourOf(node), cell) },
  { title: 'NAME', value: (node) => node.name },
  { title: 'ZONE', value: (node) => node.zone },
  { title: 'VNODES', value: (node) => orDash(node.vnodes, formatCount), align: 'right' },
  { title: 'KEYS', value: (node) => orDash(node.liveKeys ?? null, formatCount), align: 'right' },
  { title: 'BYTES', value: (node) => orDash(node.bytes, formatBytes), align: 'right' },
  { title: 'HINTS HELD', value: (node) => orDash(node.hints.held, formatCount), align: 'right' },
  { title: 'OWED', value: (node) => orDash(node.hints.owed, formatCount), align: 'right' },
  { title: 'OLDEST', value: oldestOf, align: 'right' },
];

const OPTIONAL_COLUMNS: readonly Column<NodeInfo>[] = [
  { title: 'FREE', value: (node) => orDash(node.freeBytes ?? null, formatBytes), align: 'right' },
  {
    title: 'WORK',
    value: ({ jobs = [] }) =>
      jobs.map(({ name, percent }) => `${name} ${Math.floor(percent)}%`).join(', ') || '-',
  },
];

/** Adds an optional column if some node has a value for it, and WEIGHT if some node has a non-default one. */
function columnsFor(nodes: readonly NodeInfo[]): readonly Column<NodeInfo>[] {
  const columns = [
    ...COLUMNS,
    ...OPTIONAL_COLUMNS.filter((column) => nodes.some((node) => column.value(node) !== '-')),
  ];
  if (nodes.every(({ weight }) => weight === 1)) return columns;
  const weight: Column<NodeInfo> = {
    title: 'WEIGHT',
    value: (node) => orDash(node.weight, formatCount),
    align: 'right',
  };
  return columns.toSpliced(3, 0, weight);
}

/** A cluster that has only the default engine, or runs wholly in memory, needs no such column. */
function engineColumn(nodes: readonly NodeInfo[]): readonly Column<NodeInfo>[] {
  const allHave = (name: string) => nodes.every(({ engine = name }) => engine === name);
  return allHave('sqlite') || allHave('memory')
    ? []
    : [{ title: 'ENGINE', value: ({ engine }) => engine ?? '-' }];
}

/** The header has the coordinator's version, so the nodes' versions matter only while one differs from it. */
function versionColumn(cluster: ClusterInfo, nodes: readonly NodeInfo[]): readonly Column<NodeInfo>[] {
  const isMixed = nodes.some(({ version }) => version !== null && version !== cluster.version);
  return isMixed ? [{ title: 'VERSION', value: ({ version }) => version ?? '-' }] : [];
}

/** The age is that of the hints that the node holds, not of those that it is owed. */
function oldestOf({ hints }: NodeInfo): string {
  if ((hints.held ?? 0) === 0) return '-';
  return orDash(hints.oldestAgeMs, formatDuration);
}

function colourOf({ status, state, slow }: NodeInfo): 'green' | 'yellow' | 'red' {
  if (status === 'down') return 'red';
  return status === 'alive' && state === 'active' && slow === undefined ? 'green' : 'yellow';
}

function documentOf(cluster: ClusterInfo, nodes: readonly Node[]): object {
  return {
    cluster: {
      clusterId: cluster.clusterId,
      epoch: cluster.epoch,
      replicas: cluster.replicas,
      replicasChange: cluster.replicasChange,
      partitions: cluster.partitions,
      reaping: cluster.reaping,
      backups: cluster.backups,
      noBackupLocation: cluster.noBackupLocation,
      alarms: cluster.alarms,
      expiring: cluster.expiring,
      unavailable: cluster.unavailable,
      outage: cluster.outage ?? null,
      busSplit: cluster.busSplit,
      busRecovering: cluster.busRecovering,
      platform: cluster.platform,
      zones: cluster.zones,
      version: cluster.version,
    },
    nodes: nodes.map((node) => ({
      code: stateCode(node),
      name: node.name,
      id: node.id,
      zone: node.zone,
      natsZone: node.natsZone,
      state: node.state,
      status: node.status,
      diskFull: node.diskFull === true,
      readOnly: node.readOnly,
      storeMissing: node.storeMissing,
      freeBytes: node.freeBytes,
      engine: node.engine,
      obstacle: node.obstacle,
      majorityLost: node.majorityLost,
      weight: node.weight,
      vnodes: node.vnodes,
      liveKeys: node.liveKeys ?? null,
      keys: node.keys,
      bytes: node.bytes,
      hints: node.hints,
      slow: node.slow,
      backlog: node.backlog,
      stalledBacklog: node.stalledBacklog,
      intents: node.intents?.keys === 0 ? undefined : node.intents,
      jobs: node.jobs,
      reaping: node.reaping,
      version: node.version,
    })),
  };
}

import type { ChangeRequest, ChangePlan, DiskStats, TransferStats } from '@circlet/shared/api/changes.ts';
import { formatDuration } from '../output/duration.ts';
import { formatBytes, formatCount, formatReplicasChange, plural, printable } from '../output/human.ts';
import { type Column, formatTable } from '../output/table.ts';

/** Formats the plan of a topology change, with an estimate of its duration. */

/**
 * For a quiet cluster with the default configuration. A node fetches its
 * data, then compares it with the other owners', and compares it again after reads switch to it. Each
 * pass costs a request per vnode, even an empty one.
 */
const BYTES_PER_SECOND = 10 * 1024 * 1024;
/** How much longer a transfer takes beside some hundred requests a second on each node. */
const BUSY_FACTOR = 4;
const SECONDS_PER_VNODE = 0.025;
/** The fixed cost of the epoch changes: members check once a second whether all are ready for the next. */
const SECONDS_OF_EPOCHS = 3;

function exactSecondsOf({ vnodes, bytes }: TransferStats): number | undefined {
  return bytes === null ? undefined : vnodes * SECONDS_PER_VNODE + bytes / BYTES_PER_SECOND;
}

/** Estimates the duration of one transfer. Returns undefined if its size is unknown. */
export function secondsOf(transfer: TransferStats): number | undefined {
  const seconds = exactSecondsOf(transfer);
  return seconds === undefined ? undefined : Math.ceil(seconds);
}

/**
 * Estimates the duration of the change. Nodes fetch in parallel, so the one with the most data determines it.
 * A lower N has no estimate, because it waits for a scrub.
 */
export function secondsOfAll(plan: ChangePlan): number | undefined {
  const { transfers } = plan;
  if (lowersReplicas(plan)) return undefined;
  if (transfers.length === 0) return 0;
  const received = new Map<string, number>();
  for (const transfer of transfers) {
    const seconds = exactSecondsOf(transfer);
    if (seconds === undefined) return undefined;
    received.set(transfer.to, (received.get(transfer.to) ?? 0) + seconds);
  }
  return Math.ceil(SECONDS_OF_EPOCHS + Math.max(...received.values()));
}

export function planText(plan: ChangePlan): string {
  const warnings = (plan.warnings ?? []).map((warning) => `${printable(warning)}\n`);
  return [
    replicasText(plan),
    movesText(plan),
    plan.disk === undefined ? '' : `\n${formatTable(DISK_COLUMNS, plan.disk)}`,
    ...plan.givenUp.filter(({ keys }) => keys !== 0).map(lossText),
    ...plan.waitsFor.map(waitText),
    ...warnings,
  ].join('');
}

function lowersReplicas({ replicasChange }: ChangePlan): boolean {
  return replicasChange !== undefined && replicasChange.to < replicasChange.from;
}

function replicasText(plan: ChangePlan): string {
  if (plan.replicasChange === undefined) return '';
  const work = lowersReplicas(plan)
    ? 'the remaining owners verify their stores and fetch what they lack, then the others drop their copies'
    : 'the new owners fetch their copies from all present owners';
  return `${formatReplicasChange(plan.replicasChange)}: ${work}\n`;
}

/** Warns that a leaving node deletes its store. The plan is the operator's last chance to learn that. */
export function leaveText(change: ChangeRequest): string {
  const consequence = 'deletes its store and exits once the other nodes have all its data.\n';
  if (change.verb === 'remove')
    return `Make sure that ${change.names.join(', ')} can never come back. The cluster refuses a removed disk for good.\n`;
  if (change.verb === 'replace') return `If it is up, ${change.names[0]} ${consequence}`;
  return change.verb === 'leave' ? change.names.map((name) => `${name} ${consequence}`).join('') : '';
}

function lossText({ node, keys, bytes }: ChangePlan['givenUp'][number]): string {
  const name = printable(node);
  const held =
    keys === null
      ? `It is unknown which hints ${name} holds for other nodes. They are lost with its disk.`
      : `${name} held ${plural(keys, 'hint')} (${formatBytes(bytes ?? 0)}) for other nodes, which are lost with its disk.`;
  return `${held} A hint may be the only copy of a write: restart ${name} first, if you can.\n`;
}

function waitText(node: string): string {
  return `${printable(node)} is down or not ready: the change will begin and then wait for it.\n`;
}

function movesText(plan: ChangePlan): string {
  const { epoch, transfers } = plan;
  if (transfers.length === 0)
    return `epoch ${epoch} would begin the change: ${lowersReplicas(plan) ? 'no vnode gets a new owner' : 'nothing moves'}\n`;
  const vnodes = transfers.reduce((sum, each) => sum + each.vnodes, 0);
  const bytes = transfers.reduce((sum, each) => sum + (each.bytes ?? 0), 0);
  const seconds = secondsOfAll(plan);
  const facts = [
    `epoch ${epoch} would begin the change: ${plural(vnodes, 'vnode')}`,
    `${transfers.some((each) => each.bytes === null) ? 'at least' : 'about'} ${formatBytes(bytes)}`,
    seconds === undefined ? 'for an unknown time' : `in about ${formatDuration(seconds * 1_000)}`,
  ];
  const isLong = seconds !== undefined && seconds >= 60;
  const whenBusy = isLong
    ? `If the cluster is busy, allow about ${formatDuration(BUSY_FACTOR * seconds * 1_000)}.\n`
    : '';
  return `${facts.join(', ')}\n${formatTable(COLUMNS, transfers)}${whenBusy}`;
}

const sizeOf = (bytes: number | null): string => (bytes === null ? '-' : formatBytes(bytes));

const DISK_COLUMNS: readonly Column<DiskStats>[] = [
  { title: 'NODE', value: ({ node }) => node },
  { title: 'DISK NOW', value: ({ bytes }) => sizeOf(bytes), align: 'right' },
  { title: 'PEAK', value: ({ peakBytes }) => sizeOf(peakBytes), align: 'right' },
  { title: 'AFTER', value: ({ afterBytes }) => sizeOf(afterBytes), align: 'right' },
  { title: 'FREE NOW', value: ({ freeBytes }) => sizeOf(freeBytes ?? null), align: 'right' },
];

const COLUMNS: readonly Column<TransferStats>[] = [
  { title: 'FROM', value: ({ from }) => from ?? '-' },
  { title: 'TO', value: ({ to }) => to },
  { title: 'VNODES', value: ({ vnodes }) => formatCount(vnodes), align: 'right' },
  { title: 'BYTES', value: ({ bytes }) => sizeOf(bytes), align: 'right' },
  {
    title: 'SECONDS',
    value: (transfer) => {
      const seconds = secondsOf(transfer);
      return seconds === undefined ? '-' : formatCount(seconds);
    },
    align: 'right',
  },
];

import type { ChangeRequest, ChangePlan, TransferStats } from '@circlet/api/changes.ts';
import { formatDuration } from '../output/duration.ts';
import { formatBytes, formatCount, plural, printable } from '../output/human.ts';
import { type Column, formatTable } from '../output/table.ts';

/** What a plan would move, for people. */

/**
 * Measured where pods are configured as they are by default. What is fetched, at 8 MiB a second, is then compared with what the
 * other owners have, and once more when the new one is read. Each of these is a question for each vnode, also for an empty one.
 */
const BYTES_PER_SECOND = 5 * 1024 * 1024;
const SECONDS_PER_VNODE = 0.025;
/** For the members to see, once a second, that all are ready for the next epoch. */
const SECONDS_OF_EPOCHS = 3;

function exactSecondsOf({ vnodes, bytes }: TransferStats): number | undefined {
  return bytes === null ? undefined : vnodes * SECONDS_PER_VNODE + bytes / BYTES_PER_SECOND;
}

/** Undefined where the size is not known. */
export function secondsOf(transfer: TransferStats): number | undefined {
  const seconds = exactSecondsOf(transfer);
  return seconds === undefined ? undefined : Math.ceil(seconds);
}

/** Pods fetch at once, so the one with the most to fetch is what is waited for. */
export function secondsOfAll(transfers: readonly TransferStats[]): number | undefined {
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
  return movesText(plan) + plan.givenUp.map(lossText).join('') + plan.waitsFor.map(waitText).join('');
}

/** The plan is the last moment to learn that a disk will be emptied. */
export function leaveText(change: ChangeRequest): string {
  const ends = 'removes its store and ends when the others have all that it had.\n';
  if (change.verb === 'replace') return `If it is up, ${change.names[0]} ${ends}`;
  return change.verb === 'leave' ? change.names.map((name) => `${name} ${ends}`).join('') : '';
}

function lossText({ node, keys, bytes }: ChangePlan['givenUp'][number]): string {
  const name = printable(node);
  const held =
    keys === null
      ? `Nobody has heard what ${name} holds for others, which goes with its disk.`
      : `${name} held ${plural(keys, 'hint')} (${formatBytes(bytes ?? 0)}) for others, which go with its disk.`;
  return `${held} Each may be all that is left of a write: start ${name} again first, if you can.\n`;
}

function waitText(node: string): string {
  return `${printable(node)} is not up and ready: the change begins, and waits for it.\n`;
}

function movesText({ epoch, transfers }: ChangePlan): string {
  if (transfers.length === 0) return `epoch ${epoch} would begin the change: nothing moves\n`;
  const vnodes = transfers.reduce((sum, each) => sum + each.vnodes, 0);
  const bytes = transfers.reduce((sum, each) => sum + (each.bytes ?? 0), 0);
  const seconds = secondsOfAll(transfers);
  const facts = [
    `epoch ${epoch} would begin the change: ${plural(vnodes, 'vnode')}`,
    `${seconds === undefined ? 'at least' : 'about'} ${formatBytes(bytes)}`,
    seconds === undefined ? 'for an unknown time' : `in about ${formatDuration(seconds * 1_000)}`,
  ];
  return `${facts.join(', ')}\n${formatTable(COLUMNS, transfers)}`;
}

const COLUMNS: readonly Column<TransferStats>[] = [
  { title: 'FROM', value: ({ from }) => from ?? '-' },
  { title: 'TO', value: ({ to }) => to },
  { title: 'VNODES', value: ({ vnodes }) => formatCount(vnodes), align: 'right' },
  {
    title: 'BYTES',
    value: ({ bytes }) => (bytes === null ? '-' : formatBytes(bytes)),
    align: 'right',
  },
  {
    title: 'SECONDS',
    value: (transfer) => {
      const seconds = secondsOf(transfer);
      return seconds === undefined ? '-' : formatCount(seconds);
    },
    align: 'right',
  },
];

import type { ClusterInfo, NodeInfo } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';
import { plural, printable } from './human.ts';

/** What deletions still take on the disks, and what keeps the next reap round waiting: it takes all nodes, and no change of them. */
export function reapLine({ reaping }: ClusterInfo, nodes: readonly NodeInfo[], nowMs: number): string {
  const known = nodes.flatMap((node) => node.reaping.rows ?? []);
  const rows = plural(
    known.reduce((sum, each) => sum + each, 0),
    'row',
  );
  const lastMs = Date.parse(reaping.lastAt ?? '');
  const last = Number.isNaN(lastMs) ? 'none yet' : `${formatDuration(Math.max(0, nowMs - lastMs))} ago`;
  const waiting = nodes.flatMap((node) => {
    const why = obstacleOf(node);
    return why === undefined ? [] : `${printable(node.name)} (${why})`;
  });
  const held = reaping.waitsFor === 'change' ? [CHANGE, ...waiting] : waiting;
  const sentences = [
    `Deleted data in ${known.length < nodes.length ? 'at least ' : ''}${rows} waits to be reaped.`,
    `Last round: ${last}.`,
    ...(held.length === 0 ? [] : [`The next waits for ${held.join(', ')}.`]),
  ];
  return `${sentences.join(' ')}\n`;
}

const CHANGE = 'the change of members or weights that is under way';

const OBSTACLES: Readonly<Record<string, string>> = {
  start: 'still starting, or not done with the last round',
  hints: 'has hints that are not delivered',
  space: 'its disk is full',
  clock: 'its clock and another differ by over 10 s',
};

const ABSENCES: Readonly<Record<string, string>> = { down: 'down', unready: 'not ready' };

/** What is known of a node that cannot be reached is old: that it cannot be is the news. */
function obstacleOf({ status, state, reaping }: NodeInfo): string | undefined {
  const waitsFor = reaping.waitsFor ?? 'nothing';
  if (status !== 'alive') return ABSENCES[status] ?? 'not reached by all';
  if (state !== 'active') return printable(state);
  return waitsFor === 'nothing' ? undefined : (OBSTACLES[waitsFor] ?? printable(waitsFor));
}

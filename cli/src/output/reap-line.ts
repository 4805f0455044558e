import type { WithStore } from '@circlet/shared/api/missing-stores.ts';
import type { ClusterInfo, NodeInfo } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';
import { plural, printable } from './human.ts';

/**
 * Reports how many rows await reaping and what blocks the next round, which needs all nodes up and no
 * topology change.
 */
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
  const blockers = reaping.waitsFor === 'change' ? [CHANGE, ...waiting] : waiting;
  const sentences = [
    `Deleted data awaiting reaping: ${known.length < nodes.length ? 'at least ' : ''}${rows}.`,
    `Last round: ${last}.`,
    ...(blockers.length === 0 ? [] : [`The next round waits for ${blockers.join(', ')}.`]),
  ];
  return `${sentences.join(' ')}\n`;
}

const CHANGE = 'the topology change in progress';

const OBSTACLES: Readonly<Record<string, string>> = {
  start: 'still starting, or not done with the last round',
  hints: 'has undelivered hints',
  space: 'its disk is full',
  clock: 'clock skew over 10 s',
};

const STATUS_TEXTS: Readonly<Record<string, string>> = { down: 'down', unready: 'not ready' };

/**
 * Returns why a node blocks the next round. An unreachable node's last report is stale, so its status takes
 * precedence.
 */
function obstacleOf({ status, state, reaping, storeMissing }: WithStore<NodeInfo>): string | undefined {
  const waitsFor = reaping.waitsFor ?? 'nothing';
  if (status !== 'alive') return STATUS_TEXTS[status] ?? 'not reachable by all nodes';
  if (storeMissing) return 'its files are missing';
  if (state !== 'active') return printable(state);
  return waitsFor === 'nothing' ? undefined : (OBSTACLES[waitsFor] ?? printable(waitsFor));
}

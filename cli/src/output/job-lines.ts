import type { NodeInfo } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';
import { plural, printable } from './human.ts';

/** Returns a line for each kind of background work. Of several nodes, it names the one that will finish last. */
export function jobLines(nodes: readonly NodeInfo[]): string {
  const slowestFirst = nodes
    .flatMap(({ name: node, jobs = [] }) => jobs.map((job) => ({ node, ...job })))
    .toSorted((a, b) => (b.leftMs ?? Number.MAX_VALUE) - (a.leftMs ?? Number.MAX_VALUE));
  const lines = slowestFirst.flatMap((job) => {
    const same = slowestFirst.filter(({ name }) => name === job.name);
    if (same[0] !== job) return [];
    const where = same.length === 1 ? job.node : `${same.length} nodes, slowest on ${job.node}`;
    const left = job.leftMs === null ? 'time left unknown' : `about ${formatDuration(job.leftMs)} left`;
    return `Running ${job.name.replaceAll('_', ' ')} on ${where}: ${Math.floor(job.percent)}%, ${left}.`;
  });
  return lines.map((line) => `${printable(line)}\n`).join('');
}

/** Returns a line for each node that is back, and still gets the writes that it has missed. */
export function backlogLines(nodes: readonly NodeInfo[]): string {
  return nodes
    .flatMap((node) => backlogOf(node) ?? [])
    .map(
      (line) => `${line}
`,
    )
    .join('');
}

export function backlogOf({ name, status, backlog = 0, stalledBacklog = 0 }: NodeInfo): string | undefined {
  if (status !== 'alive' || backlog + stalledBacklog === 0) return undefined;
  const state = stalledBacklog > 0 ? 'is behind, and has gained no ground for a minute' : 'is catching up';
  return `${printable(name)} ${state}: the other nodes have ${plural(backlog + stalledBacklog, 'row')} left to send it.`;
}

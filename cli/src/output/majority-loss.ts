import type { NodeInfo } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';
import { plural, printable } from './human.ts';

/** As long as the alert CircletMajorityLost fires. */
const WARN_MS = 24 * 3_600_000;

/** Returns a warning for each recent loss of a majority. Several nodes usually report the same loss. */
export function majorityLossWarnings(nodes: readonly NodeInfo[], nowMs: number): string[] {
  const byNodes = new Map<string, string>();
  for (const { majorityLost: loss } of nodes) {
    if (loss === undefined || loss.at === null) continue;
    const ageMs = Math.max(0, nowMs - Date.parse(loss.at));
    if (ageMs >= WARN_MS) continue;
    const names = printable(loss.nodes.join(', '));
    byNodes.set(
      names,
      `Atomic keys of ${plural(loss.vnodes, 'vnode')} may have gone back: ${names} lost data ${formatDuration(ageMs)} ago. ` +
        'See "Lost majority" in docs/operations/recovery.md.',
    );
  }
  return [...byNodes.values()];
}

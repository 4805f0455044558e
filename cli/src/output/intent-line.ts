import type { NodeInfo } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';
import { plural, printable } from './human.ts';

const STUCK_MS = 60_000;

/** Returns a line about unfinished transactions, if there are any. Each replica of a key counts its own intent. */
export function intentLine(nodes: readonly NodeInfo[]): string {
  const holders = nodes
    .flatMap(({ name, intents }) => (intents?.keys ? { name, ...intents } : []))
    .toSorted((a, b) => b.oldestAgeMs - a.oldestAgeMs);
  const [oldest] = holders;
  if (oldest === undefined) return '';
  const count = holders.reduce((sum, { keys }) => sum + keys, 0);
  const advice =
    oldest.oldestAgeMs > STUCK_MS
      ? ' It blocks its key ("CircletIntentStuck" in docs/operations/alerts.md).'
      : '';
  return (
    `Unfinished transactions have ${plural(count, 'intent')} on ${plural(holders.length, 'node')}. ` +
    `The oldest has been on ${printable(oldest.name)} for ${formatDuration(oldest.oldestAgeMs)}.${advice}\n`
  );
}

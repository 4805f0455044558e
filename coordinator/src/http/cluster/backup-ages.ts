import type { ClusterSummary } from '@circlet/api/cluster.ts';
import type { LastBackups } from '@circlet/shared/protocol/operator-node/backup.ts';
import { isoTimeOf } from '../parse/http-date.ts';

/** Leaves a backup half an interval to finish. The alert CircletBackupOverdue uses the same factor. */
const OVERDUE_INTERVALS = 1.5;

/** Combines the reports of the nodes, each of which may not have seen the newest backup yet. */
export function backupAges(reports: readonly LastBackups[], nowMs: number): ClusterSummary['backups'] {
  if (reports.length === 0) return undefined;
  const highest = (field: keyof LastBackups): number => Math.max(...reports.map((report) => report[field]));
  const [completeMs, degradedMs] = [highest('completeMs'), highest('degradedMs')];
  return {
    lastCompleteAt: isoTimeOf(completeMs),
    lastDegradedAt: degradedMs > completeMs ? isoTimeOf(degradedMs) : null,
    overdue: completeMs > 0 && nowMs - completeMs > OVERDUE_INTERVALS * highest('everyMs'),
  };
}

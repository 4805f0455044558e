import type { ClusterSummary } from '@circlet/shared/api/cluster.ts';
import type { LastBackups } from '@circlet/shared/protocol/operator-node/backup.ts';
import { isoTimeOf } from '../parse/http-date.ts';

/** Leaves a backup half an interval to finish. The alert CircletBackupOverdue uses the same factor. */
const OVERDUE_INTERVALS = 1.5;

/** Combines the reports of the nodes, each of which may not have seen the newest backup yet. */
export function backupAges(reports: readonly LastBackups[], nowMs: number): ClusterSummary['backups'] {
  if (reports.length === 0) return undefined;
  const highest = (of: (report: LastBackups) => number | undefined): number =>
    Math.max(...reports.map((report) => of(report) ?? 0));
  const completeMs = highest((report) => report.completeMs);
  const degradedMs = highest((report) => report.degradedMs);
  const tornMs = highest(({ attempts }) => attempts?.tornMs);
  const ageMs = completeMs > 0 ? nowMs - completeMs : highest(({ attempts }) => attempts?.runningMs);
  // Without any complete backup, one that went wrong is reason enough.
  const hasMissed = degradedMs > 0 || tornMs > 0 || reports.some(({ attempts }) => attempts?.hasFailed);
  return {
    lastCompleteAt: isoTimeOf(completeMs),
    lastDegradedAt: degradedMs > completeMs ? isoTimeOf(degradedMs) : null,
    lastTornAt: tornMs > Math.max(completeMs, degradedMs) ? new Date(tornMs).toISOString() : undefined,
    overdue: (completeMs === 0 && hasMissed) || ageMs > OVERDUE_INTERVALS * highest(({ everyMs }) => everyMs),
  };
}

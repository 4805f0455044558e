import type { ClusterInfo } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';

const NO_LOCATION =
  'No backups are made, because the nodes have no backup location (docs/operations/backup.md).\n';

/** Reports the age of the last backups, or that there is no place for them. `circlet dev` cannot have one. */
export function backupLine({ backups, noBackupLocation, platform }: ClusterInfo, nowMs: number): string {
  if (backups === undefined) return noBackupLocation && platform !== 'dev' ? NO_LOCATION : '';
  const { lastCompleteAt, lastDegradedAt, lastTornAt } = backups;
  const ago = (time: string): string => `${formatDuration(Math.max(0, nowMs - Date.parse(time)))} ago`;
  const degraded = lastDegradedAt === null ? '' : ` Last degraded backup: ${ago(lastDegradedAt)}.`;
  const torn = lastTornAt === undefined ? '' : ` Last torn backup: ${ago(lastTornAt)}.`;
  return `Last complete backup: ${lastCompleteAt === null ? 'none' : ago(lastCompleteAt)}.${degraded}${torn}\n`;
}

export function backupWarnings({ backups }: ClusterInfo): string[] {
  if (backups === undefined) return [];
  const lack =
    backups.lastCompleteAt === null ? 'The cluster has no complete backup.' : 'A complete backup is overdue.';
  const remedy = '"circlet backup --all" makes one, or says what prevents it.';
  const warnings = [
    backups.lastTornAt !== undefined &&
      'The newest backup is torn: it may hold half a transaction. Look for backup_torn or row_suspect in the logs of the nodes, and back up again.',
    backups.overdue && `${lack} ${remedy}`,
  ];
  return warnings.filter((warning) => warning !== false);
}

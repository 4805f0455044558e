import type { ClusterInfo } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';

/** Reports the age of the last backups. It is empty for a cluster without a backup location. */
export function backupLine({ backups }: ClusterInfo, nowMs: number): string {
  if (backups === undefined) return '';
  const { lastCompleteAt, lastDegradedAt } = backups;
  const ago = (time: string): string => `${formatDuration(Math.max(0, nowMs - Date.parse(time)))} ago`;
  const degraded = lastDegradedAt === null ? '' : ` Last degraded backup: ${ago(lastDegradedAt)}.`;
  return `Last complete backup: ${lastCompleteAt === null ? 'none' : ago(lastCompleteAt)}.${degraded}\n`;
}

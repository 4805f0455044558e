import type { Backup, ClusterBackup } from '@circlet/shared/api/backups.ts';
import { formatBytes, formatCount } from '../output/human.ts';
import { type Column, formatTable } from '../output/table.ts';

export const NODE_COLUMNS: readonly Column<Backup>[] = [
  { title: 'NAME', value: ({ name }) => name },
  { title: 'STATUS', value: ({ status }) => status },
  {
    title: 'ROWS',
    value: ({ begun, copied }) => (begun === null ? '-' : formatCount(copied)),
    align: 'right',
  },
  { title: 'LAST FINISHED', value: ({ whole }) => whole ?? '-' },
];

export const CLUSTER_COLUMNS: readonly Column<ClusterBackup>[] = [
  { title: 'CLUSTER BACKUP', value: ({ name }) => name },
  { title: 'NODES', value: nodesOf, align: 'right' },
  { title: 'SIZE', value: ({ bytes }) => formatBytes(bytes), align: 'right' },
  { title: 'STATUS', value: statusOf },
];

/** "2/3" means that two of three members have their parts in the backup. */
function nodesOf({ nodes, missing }: ClusterBackup): string {
  return missing.length === 0 ? String(nodes) : `${nodes - missing.length}/${nodes}`;
}

function statusOf({ complete, degraded, torn, missing }: ClusterBackup): string {
  if (complete) return 'complete';
  if (torn === true) return degraded === true ? `torn: without ${missing.join(', ')}` : 'torn';
  return `${degraded === true ? 'degraded: without' : 'lacks'} ${missing.join(', ')}`;
}

export type WithGaps = Pick<Backup, 'corruptRows'>;

/** Formats a table of backups, with a column for the corrupt rows that they lack if any does. */
export function backupTable<T extends object>(
  columns: readonly Column<T>[],
  backups: readonly (T & WithGaps)[],
): string {
  const hasGaps = backups.some(({ corruptRows }) => corruptRows !== undefined);
  return formatTable<T & WithGaps>(hasGaps ? [...columns, GAPS_COLUMN] : columns, backups);
}

const GAPS_COLUMN: Column<WithGaps> = {
  title: 'CORRUPT ROWS LEFT OUT',
  value: ({ corruptRows = 0 }) => formatCount(corruptRows),
  align: 'right',
};

/** Who made a backup that was found in a location. */
export interface Maker {
  readonly cluster: string;
  /** The short id, or null if the backup names none. */
  readonly founding: string | null;
  /** The generation from whose backup the maker was restored, or `unknown`. Null if no backup shows a restore. */
  readonly restoredFrom: string | null;
}

export interface SingleBackup extends Maker, WithGaps {
  readonly name: string;
  readonly bytes: number;
}

export const SINGLE_COLUMNS: readonly Column<SingleBackup>[] = [
  { title: 'BACKUP OF ONE NODE', value: ({ name }) => name },
  { title: 'SIZE', value: ({ bytes }) => formatBytes(bytes), align: 'right' },
];

export const MAKER_COLUMNS: readonly Column<Maker>[] = [
  { title: 'CLUSTER', value: ({ cluster }) => cluster },
  { title: 'INCARNATION', value: ({ founding }) => founding ?? '-' },
];

export const RESTORED_COLUMN: Column<Maker> = {
  title: 'RESTORED FROM',
  value: ({ restoredFrom }) => restoredFrom ?? '-',
};

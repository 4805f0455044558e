import type { Backup, ClusterBackup } from '@circlet/shared/api/backups.ts';
import { formatBytes, formatCount } from '../output/human.ts';
import type { Column } from '../output/table.ts';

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
  { title: 'NODES', value: ({ nodes }) => String(nodes), align: 'right' },
  { title: 'SIZE', value: ({ bytes }) => formatBytes(bytes), align: 'right' },
  { title: 'STATUS', value: statusOf },
];

function statusOf({ complete, degraded, torn, missing }: ClusterBackup): string {
  if (complete) return 'complete';
  if (torn === true) return degraded === true ? `torn: without ${missing.join(', ')}` : 'torn';
  return `${degraded === true ? 'degraded: without' : 'lacks'} ${missing.join(', ')}`;
}

/** Who made a backup that was found in a location. */
export interface Maker {
  readonly cluster: string;
  /** The short id, or null if the backup names none. */
  readonly founding: string | null;
  /** The generation from whose backup the maker was restored, or `unknown`. Null if no backup shows a restore. */
  readonly restoredFrom: string | null;
}

export interface SingleBackup extends Maker {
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

import type { Backup, ClusterBackup } from '@circlet/api/backups.ts';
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
  { title: 'LAST COMPLETE', value: ({ whole }) => whole ?? '-' },
];

export const CLUSTER_COLUMNS: readonly Column<ClusterBackup>[] = [
  { title: 'CLUSTER BACKUP', value: ({ name }) => name },
  { title: 'NODES', value: ({ nodes }) => String(nodes), align: 'right' },
  { title: 'SIZE', value: ({ bytes }) => formatBytes(bytes), align: 'right' },
  {
    title: 'STATUS',
    value: ({ complete, missing }) => (complete ? 'complete' : `lacks ${missing.join(', ')}`),
  },
];

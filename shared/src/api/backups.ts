import * as z from 'zod';

/** The JSON of `/v1/backups` on the admin listener. */
const time = z.string().nullable();
const backupSchema = z.object({
  name: z.string(),
  /**
   * `off`: the pod has no backup directory. `unknown`: the pod is unreachable. The other values describe its
   * last backup.
   */
  status: z.enum(['off', 'none', 'running', 'done', 'failed', 'unknown']),
  begun: time,
  copied: z.int(),
  of: z.int(),
  reason: z.string().nullable(),
  /** When the newest complete backup started. */
  whole: time,
  /** The rows that its last backup has left out because they were corrupt. Absent if there are none. */
  corruptRows: z.int().optional(),
});

export const backupsSchema = z.object({ nodes: z.array(backupSchema) });

export type Backup = z.infer<typeof backupSchema>;
export type BackupList = z.infer<typeof backupsSchema>;

/** The JSON of `/v1/cluster-backups`, oldest first. */
const clusterBackupSchema = z.object({
  name: z.string(),
  /** It holds every write that was acknowledged before it began. */
  complete: z.boolean(),
  /** Present if it was made without the `missing` nodes, and can be restored: it lacks only writes that they alone had. */
  degraded: z.literal(true).optional(),
  /** Present if it may hold half a transaction. It is then not `complete`, and a restore needs `--allow-torn`. */
  torn: z.literal(true).optional(),
  nodes: z.int(),
  /** The nodes whose parts are absent or unfinished. */
  missing: z.array(z.string()),
  bytes: z.int(),
});

export const clusterBackupsSchema = z.object({ backups: z.array(clusterBackupSchema) });

export type ClusterBackup = z.infer<typeof clusterBackupSchema>;
export type ClusterBackupList = z.infer<typeof clusterBackupsSchema>;

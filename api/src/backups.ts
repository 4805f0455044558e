import * as z from 'zod';

/** The JSON of `/v1/backups` of the admin listener. */
const time = z.string().nullable();
const backupSchema = z.object({
  name: z.string(),
  /** `off`: the pod has no place for backups. `unknown`: it cannot be heard now. The others are of the last backup. */
  status: z.enum(['off', 'none', 'running', 'done', 'failed', 'unknown']),
  begun: time,
  copied: z.int(),
  of: z.int(),
  reason: z.string().nullable(),
  /** When the newest whole one was begun. */
  whole: time,
});

export const backupsSchema = z.object({ nodes: z.array(backupSchema) });

export type Backup = z.infer<typeof backupSchema>;
export type BackupList = z.infer<typeof backupsSchema>;

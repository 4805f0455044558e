import type { BackupState } from '@circlet/shared/protocol/backup.ts';

/**
 * The core's interface to this node's backups. The host writes them outside the node's steps
 * (`storage/src/backup`).
 */
export interface Backups {
  readonly state: BackupState;
  /** Whether the last backup has reached the maximum age. */
  readonly isDue: boolean;
  /** Starts a backup, unless one is already running. */
  begin(epoch: number): void;
}

import { ascii, type Infer, struct, varint, word } from '../codec/schema.ts';

/**
 * Asks a storage node to start a backup, on an operator's behalf. The node reports progress in its heartbeat
 * acks.
 */
export const backupRequest = struct({});

/** A node's backup status, sent in its heartbeat acks. */
export const backupState = struct({
  /**
   * `off`: no backup directory is configured. `none`: no backup has started since boot. The others describe
   * the latest backup.
   */
  status: word('off', 'none', 'running', 'done', 'failed'),
  /** Wall-clock start of the latest backup, or 0 if there is none. */
  startedMs: varint,
  /** Rows and hints copied so far, and their estimated total. */
  copied: varint,
  total: varint,
  /** Why it failed, worded for an operator. */
  reason: ascii(200, /^[ -~]*$/),
  /**
   * Wall-clock start of the newest complete backup, including those of earlier boots, or 0 if there is none.
   */
  lastCompleteMs: varint,
});

export type BackupState = Infer<typeof backupState>;

export const NO_BACKUPS: BackupState = {
  status: 'off',
  startedMs: 0,
  copied: 0,
  total: 0,
  reason: '',
  lastCompleteMs: 0,
};

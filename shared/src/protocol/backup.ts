import { ascii, type Infer, struct, varint, word } from '../codec/schema.ts';

/** A coordinator asks a storage pod to begin a backup, for an operator. Its pulse says what comes of it. */
export const backupRequest = struct({});

/** Of the backups of one pod: in its pulse. */
export const backupState = struct({
  /** `off`: it has no directory for them. `none`: none was begun in this life of the pod. The others are of the last one. */
  status: word('off', 'none', 'running', 'done', 'failed'),
  /** Wall clock when that one was begun; 0 when there is none. */
  begunMs: varint,
  /** Rows and hints that are in it, and about how many there will be. */
  copied: varint,
  of: varint,
  /** Why it failed, in words for an operator. */
  reason: ascii(200, /^[ -~]*$/),
  /** Wall clock when the newest whole one was begun, in whatever life; 0 when there is none. */
  wholeMs: varint,
});

export type BackupState = Infer<typeof backupState>;

export const NO_BACKUPS: BackupState = {
  status: 'off',
  begunMs: 0,
  copied: 0,
  of: 0,
  reason: '',
  wholeMs: 0,
};

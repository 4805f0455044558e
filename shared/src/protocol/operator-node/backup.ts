import { nodeName } from '../../causality/dot.ts';
import { ascii, bool, type Infer, list, struct, varint, word } from '../../codec/schema.ts';
import { NODES_MAX } from '../limits.ts';
import { withTail } from '../tail.ts';

const reason = ascii(200, /^[ -~]*$/);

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
  reason,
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

export const CLUSTER_BACKUPS_LISTED_MAX = 100;

const summary = {
  name: ascii(32, /^[0-9TZ-]*$/),
  nodes: varint,
  /** The members whose parts are absent or unfinished. The backup is complete if there are none. */
  missing: list(nodeName, NODES_MAX),
  bytes: varint,
};

/** A degraded backup has all the parts that were planned, and lacks only those of members that took no part. */
const clusterBackup = struct({ ...summary, isDegraded: bool });

export type ClusterBackupSummary = Infer<typeof clusterBackup>;

/** Says what a degraded backup holds, in words for an operator. */
export function degradedGuarantee(absent: readonly string[]): string {
  const names = absent.join(', ');
  return `It has every write that was acknowledged with w=${absent.length + 1} or more before it began, and lacks only writes that no node but ${names} had.`;
}

/** Asks a storage node which cluster backups it can see, on an operator's behalf. */
export const backupListRequest = struct({ id: varint });

export const clusterBackups = withTail(
  struct({
    id: varint,
    /** The newest ones, oldest first. */
    backups: list(clusterBackup, CLUSTER_BACKUPS_LISTED_MAX),
    /** Why the node could not look, or empty. */
    reason,
  }),
  {
    /** The indexes of the backups that may hold half a transaction. */
    torn: { tag: 192, schema: list(varint, CLUSTER_BACKUPS_LISTED_MAX) },
  },
);

export type ClusterBackups = Infer<typeof clusterBackups>;

/** Part of each heartbeat ack of a member that has a backup location. */
export const lastBackups = struct({
  /** When the newest complete and the newest degraded backup of its generation began, or 0 if there is none. */
  completeMs: varint,
  degradedMs: varint,
  /** The expected time between backups. */
  everyMs: varint,
});

/** What shows that backups do not succeed. */
export const backupAttempts = struct({
  /** When the newest torn backup of its generation began, or 0 if there is none. */
  tornMs: varint,
  /** The node's last backup, or its check of the location, has failed. */
  hasFailed: bool,
  /** How long the node has been running with a backup location. */
  runningMs: varint,
});

export type LastBackups = Infer<typeof lastBackups> & {
  readonly attempts?: Infer<typeof backupAttempts> | undefined;
};

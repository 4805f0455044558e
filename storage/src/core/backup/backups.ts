import type { Address } from '@circlet/shared/host/machine.ts';
import type { BackupState } from '@circlet/shared/protocol/backup.ts';
import type { Table } from '../store/store.ts';

/**
 * The core's interface to this node's backups. The host writes them outside the node's steps
 * (`storage/src/backup`).
 */
export interface Backups {
  readonly state: BackupState;
  /**
   * `due`: the last backup has reached the maximum age. `retry`: it has, and an attempt has failed since. `soon`: it
   * has reached half that age, so the node joins a peer's scheduled backup.
   */
  readonly schedule: 'due' | 'retry' | 'soon' | 'later';
  /** The earliest time that the name of the next backup may have. */
  readonly nextStampMs: number;
  /** The table that the running backup is copying, if it is part of a cluster backup. */
  readonly copying: Table | undefined;
  /** Whether there are backups with data of a cluster of this name. Undefined until the host has looked. */
  readonly hasEarlierData: boolean | undefined;
  /** Starts a backup, unless one is already running. */
  begin(epoch: number, group?: BackupGroup): void;
  /** Looks for cluster backups, and ends in the event `backupsListed`. */
  list(to: Address, id: number): void;
}

/** The backups of all members that together are a cluster backup (rule 32). */
export interface BackupGroup {
  /** Differs between any two groups. Nodes with the same id agree on the other fields. */
  readonly id: string;
  /** The time in its name. */
  readonly stampMs: number;
  readonly nodes: readonly string[];
  /** That of the topology, in hex. */
  readonly generation: string;
  /** N. */
  readonly replicas: number;
}

import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { RepairOptions } from '@circlet/storage/core/anti-entropy/anti-entropy.ts';
import type { HostJobs } from '@circlet/storage/core/background/job.ts';
import type { Backups } from '@circlet/storage/core/backup/backups.ts';
import type { StorageEvent } from '@circlet/storage/core/effects.ts';
import type { Locator, Store, Table } from '@circlet/storage/core/store/store.ts';
import type { NewDisk } from './disk.ts';
import type { Filler } from './disks/filler.ts';
import type { HardwareOptions } from './disks/hardware.ts';
import type { StoreUse } from './disks/store-use.ts';
import type { ClockSkew } from './process.ts';

export interface WorldOptions {
  readonly seed: number;
  /** The number of storage nodes, named n1, n2, ... Default 5. */
  readonly storage?: number;
  /** How many of the last storage nodes are not founding members. Default 0. */
  readonly spares?: number;
  /** The number of coordinators, named p, q, ... Default 2. */
  readonly coordinators?: number;
  readonly vnodes?: number;
  readonly replicas?: number;
  readonly hintKeysMax?: number;
  readonly hintBytesMax?: number;
  /** Anti-entropy settings. Without them, a stale replica stays stale until something else repairs it. */
  readonly repair?: RepairOptions | undefined;
  /** Returns the backups of a storage node, for each boot. By default it makes none. */
  readonly backups?: (name: string, store: Store) => Backups;
  /** Returns the jobs to which a node's runner grants slices, for each boot. */
  readonly hostJobs?: (name: string) => HostJobs;
  readonly siblingsMax?: number;
  /** How long the receipts of atomic keys are kept. Default ten minutes. */
  readonly receiptMs?: number;
  /** Whether transactions may commit jointly (rule 63). Default true. */
  readonly commitsJointly?: boolean | undefined;
  /** A scan ends once it has passed over so many deleted entries, as on RocksDB. By default there is no limit. */
  readonly deletesPerScan?: number;
  /** The most keys in a storage node's journal of changes, and in a page of the scan that replaces it. */
  readonly journalKeysMax?: number;
  readonly scanKeysMax?: number;
  readonly disks?: NewDisk;
  /**
   * How long the sync of a commit takes, in the background, as on a slow disk. By default, and on a
   * memory disk, a commit is durable at once.
   */
  readonly syncMs?: number;
  /** How long a commit of so many entries blocks a node's thread, as its checkpoint does on a slow volume. */
  readonly commitMs?: (node: string, entries: number) => number;
  /** The longest time that a request waits for its row to be read from the disk, while others pass it. */
  readonly coldReadMs?: number;
  /** Gives a pod a core, and a node a volume too. By default their work takes no time. */
  readonly hardware?: (pod: string) => HardwareOptions;
  /** Returns the rows that a node has beside the stored ones, for each boot. */
  readonly filler?: (node: string) => Filler | undefined;
  /** An observer of what the storage nodes' events cost. */
  readonly costs?: CostWatch;
  /** The number of zones, to which members and coordinators are assigned round-robin. Default 1. */
  readonly zones?: number;
  /** Assigns the zones in another way. */
  readonly zoneOf?: (pod: string) => string;
  /** The settings with which a storage node joins when it is not a founding member. */
  readonly joins?: (name: string) => {
    readonly zone: string;
    readonly weight: number;
    readonly isEager?: boolean;
  };
  /** The most requests in flight in one coordinator. */
  readonly requestsMax?: number;
  /** The most value bytes that one coordinator holds for reads and writes in flight. */
  readonly bytesMax?: number;
  /** Rows above this size are read in two round trips, and admitted by their size. */
  readonly smallBytesMax?: number;
  /** An observer of every durable change, log event and reopened store. */
  readonly watch?: WorldWatch;
  /**
   * Returns the clock skew for each boot of a pod. By default, monotonic clocks differ by up to a day and
   * wall clocks by up to a second.
   */
  readonly skew?: (pod: string, random: () => number) => ClockSkew;
  /** Whether to start every pod and run until the coordinators can use all members. Default true. */
  readonly start?: boolean;
}

export interface CostWatch {
  /** `coldReads` is the number of reads from the volume that blocked the thread. */
  handled(pod: string, event: StorageEvent, use: StoreUse, coldReads: number): void;
  /** Reports how long a commit group takes on the node's hardware. */
  committed?(pod: string, ms: number): void;
}

export interface WorldWatch {
  /** Reports a durable change to an entry; `value` is undefined for a deletion. */
  changed(pod: string, table: Table, at: Locator, value: Uint8Array | undefined): void;
  /** Reports a durable write of a meta record. */
  recorded(pod: string, name: string, value: Uint8Array): void;
  logged(pod: string, event: LogEvent): void;
  /**
   * Reports the store as the pod's next boot will find it. If `isTorn`, the last commit may or may not have
   * survived.
   */
  opened(pod: string, store: Store, isTorn: boolean): void;
}

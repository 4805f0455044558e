import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { RepairOptions } from '@circlet/storage/core/anti-entropy/anti-entropy.ts';
import type { Locator, Store, Table } from '@circlet/storage/core/store/store.ts';
import type { NewDisk } from './disk.ts';
import type { ClockSkew } from './process.ts';

export interface WorldOptions {
  readonly seed: number;
  /** Storage pods: n1, n2, ... Default 5. */
  readonly storage?: number;
  /** The last so many of them are not among the founders. Default 0. */
  readonly spares?: number;
  /** Coordinators: p, q, ... Default 2. */
  readonly coordinators?: number;
  readonly vnodes?: number;
  readonly replicas?: number;
  readonly hintKeysMax?: number;
  readonly hintBytesMax?: number;
  /** Background repair; without it a replica that is behind stays so until something else repairs it. */
  readonly repair?: RepairOptions | undefined;
  readonly siblingsMax?: number;
  readonly disks?: NewDisk;
  /** Members are dealt out to so many zones. Default 1. */
  readonly zones?: number;
  /** What a storage pod is told of itself, when the members are not. */
  readonly joins?: (name: string) => {
    readonly zone: string;
    readonly weight: number;
    readonly isEager?: boolean;
  };
  /** Requests that a coordinator has under way at the most. */
  readonly requestsMax?: number;
  /** Bytes of values that a coordinator holds for reads and writes under way. */
  readonly bytesMax?: number;
  /** Rows above this size are read in two steps, and admitted by their bytes. */
  readonly smallBytesMax?: number;
  /** Told of all that becomes durable, and of each store that is opened anew. */
  readonly watch?: WorldWatch;
  /** The clocks of each life of a pod; by default a day apart at most, and different after each start. */
  readonly skew?: (pod: string, random: () => number) => ClockSkew;
  /** Starts every pod at once, and runs until the coordinators can use all of them. Default true. */
  readonly start?: boolean;
}

export interface WorldWatch {
  /** Something became durable; `value` is undefined when it was deleted. */
  changed(pod: string, table: Table, at: Locator, value: Uint8Array | undefined): void;
  /** A record beside the rows became durable. */
  recorded(pod: string, name: string, value: Uint8Array): void;
  noticed(pod: string, notice: LogEvent): void;
  /** The pod's disk as its next process will find it; after a torn commit, with what that left or without it. */
  opened(pod: string, store: Store, isTorn: boolean): void;
}

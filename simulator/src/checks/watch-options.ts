import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicLedger } from './atomic/ledger.ts';
import type { Blame, KeyLedger } from './key-ledger.ts';
import type { StateTransfers } from './state-transfers.ts';

/** What the white-box checks (`replica-watch.ts`) need to know about a run, besides the disks. */
export interface WatchOptions {
  readonly ledgerOf: (key: Uint8Array) => KeyLedger | undefined;
  /** All keys, including the atomic ones, which have no `KeyLedger`. */
  readonly keys: () => readonly FullKey[];
  readonly atomicKeys?: readonly AtomicLedger[];
  readonly receiptMs?: number | undefined;
  /** Returns the key at a ring position, which is all that is known of a corrupt entry. */
  readonly keyAt: (prefix: number) => Uint8Array | undefined;
  readonly blame: Blame;
  readonly nowMs: () => number;
  /** Returns an id for the pod's current boot. */
  readonly bootOf: (pod: string) => string;
  /** Returns whether the actor belongs to the pod's current boot. */
  readonly isOwnActor: (pod: string, actor: string) => boolean;
  /** Returns the latest deadline, on the pod's own clock, of the requests to lead this write. */
  readonly leadsUntilMs: (pod: string, writeId: string) => number | undefined;
  /** Reads the pod's monotonic clock. */
  readonly monoMs: (pod: string) => number;
  readonly transfers: StateTransfers;
  readonly coordinators: () => readonly string[];
  /**
   * Reports that a pod abandoned a disk from before a reap round. Its process has exited, and the next boot
   * finds an empty disk.
   */
  readonly onDiskAbandoned: (pod: string) => void;
}

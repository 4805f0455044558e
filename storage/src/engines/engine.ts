import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Prefetch } from '@circlet/shared/host/ports.ts';
import type { Volume } from '../core/background/budget.ts';
import type { Store, UnsyncedCommit } from '../core/store/store.ts';
import type { HostSlices } from './host-slices.ts';

/**
 * The interface between a storage node and its engine: the store that the core uses, plus the operations
 * needed to run that store.
 */
export interface Engine {
  /** The engine's name, as used by `--engine` and in traces. */
  readonly name: string;
  readonly store: Store;
  readonly prefetch?: Prefetch;
  /** The disk operations so far, if the engine has a disk. */
  readonly disk?: Pick<Volume, 'reads' | 'isStalled'> & { readonly checkpointWrites: number };
  /** The paths of the stores that have been set aside in the data directory. */
  readonly quarantined?: readonly string[];
  /** Whether the open transaction has written anything. */
  readonly isWriting: boolean;
  /** Whether commits sync in the background, because that takes long. */
  readonly isDiskSlow?: boolean;
  /** Whether the store's files were deleted or replaced while it was open. It is then read-only. */
  readonly isStoreMissing: boolean;
  /**
   * Commits a group that has written something. With `mayDefer`, on a slow disk it may return before the sync, and
   * leave that to the caller. Fails with `StoreMissing` unless the next start would find the commit.
   */
  commit(mayDefer: boolean): UnsyncedCommit | undefined;
  /** Free space on the engine's disk, in bytes; undefined if it uses no disk, or has lost it. */
  availableBytes(): number | undefined;
  /**
   * Classifies an error thrown in a commit group. Returns true if the store can no longer be trusted and the
   * pod must exit.
   */
  isFatal(error: unknown): boolean;
  isDiskFull?(error: unknown): boolean;
  /**
   * Reports the error with which the pod is exiting. If it shows that the store is corrupt, the next start
   * rescues it, or gets an empty one.
   */
  onFatalError(error: unknown): void;
  /** Starts background maintenance, which runs between commit groups until `close`. */
  startMaintenance(slices: HostSlices, fatal: (error: unknown) => void): void;
  close(): void;
}

/** Opens an engine for one run of a pod. */
export type OpenEngine = (log: (entry: LogEvent) => void) => Engine;

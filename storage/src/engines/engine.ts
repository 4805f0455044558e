import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Store } from '../core/store/store.ts';

/** All that a storage pod needs from a storage engine: the store that its core uses, and what it takes to run that store. */
export interface Engine {
  /** As in `--engine`, and in traces. */
  readonly name: string;
  readonly store: Store;
  /** Whether the open transaction has written anything. */
  readonly isWriting: boolean;
  /** Free space on the engine's disk, in bytes; undefined if it uses no disk. */
  availableBytes(): number | undefined;
  /** Called with each error of a turn. Returns true if the store cannot be trusted any more, so that the pod must end. */
  isFatal(error: unknown): boolean;
  /** The pod is ending because of this error. If it shows the store to be damaged, the next start gets an empty one. */
  failed(error: unknown): void;
  /** Starts background maintenance, which runs between turns until `close`. */
  maintain(fatal: (error: unknown) => void): void;
  close(): void;
}

/** Opens an engine for one run of a pod. */
export type OpenEngine = (notice: (notice: LogEvent) => void) => Engine;

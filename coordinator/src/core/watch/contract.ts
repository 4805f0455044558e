import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicValue } from '../atomic/contract.ts';
import type { ReadResult } from '../client.ts';

export interface WatchRange {
  /** Built by `fullKey` or `atomicKey`. A prefix may be empty after the bucket. */
  readonly key: FullKey;
  readonly isPrefix: boolean;
}

/** Opens a stream. It gets no response: whoever opened it pulls one batch at a time, and closes it in the end. */
export interface WatchRequest extends WatchRange {
  /** Names the stream. Unique within this process. */
  readonly stream: number;
  /** The cursor of an earlier batch. One that is malformed, outdated or of another watch causes a reset. */
  readonly cursor: string | undefined;
  /** The time in whole milliseconds since 1970. Expiry is judged by it, plus the time that has passed since. */
  readonly atMs: number;
}

/** Asks for a stream's next batch, which comes within `HEARTBEAT_MS`. A stream has one pull at a time. */
export interface WatchPull {
  /** Unique within this process. The response carries the same id. */
  readonly id: number;
  readonly stream: number;
  /** As in {@link WatchRequest}. Undefined keeps the earlier time running. */
  readonly atMs: number | undefined;
}

export type WatchResponse = WatchBatch | WatchEnded;

export interface WatchBatch {
  readonly kind: 'watchBatch';
  /** Empty in a heartbeat. */
  readonly events: readonly WatchEvent[];
  /** Resumes after these events. Undefined from a `reset` until its `synced`. */
  readonly cursor: string | undefined;
  /** Enough owners of every vnode were heard lately to see any acknowledged write, and the stream lags by seconds at most. */
  readonly isCurrent: boolean;
}

/** The stream was closed, or the machine was rebuilt after a fault and no longer knows it. */
export interface WatchEnded {
  readonly kind: 'watchEnded';
}

export type WatchEvent =
  /** All live keys follow. The watch of one key also sends a key that is absent. */
  | { readonly kind: 'reset'; readonly reason: ResetReason }
  | WatchChange
  /** All live keys have been sent since the reset. */
  | { readonly kind: 'synced' };

/**
 * `start`: there was no cursor. `cursor`: it belongs to another watch or cluster. `topology`: the owners have changed.
 * `disk`: a node's disk was replaced, or the node no longer vouches for its positions. `reaped`: a reap round has
 * removed a row that changed after the cursor.
 */
export type ResetReason = 'start' | 'cursor' | 'topology' | 'disk' | 'reaped';

/** The result of one read. All streams that share the read get the same object. */
export interface WatchChange {
  readonly kind: 'change';
  readonly key: FullKey;
  readonly result:
    | { readonly kind: 'read'; readonly read: ReadResult }
    /** The other two are for atomic keys. `atMs` is the time of the read. */
    | ({ readonly kind: 'found'; readonly atMs: number } & AtomicValue)
    /** `revision` is that of the delete or expiry, if the key's row still has it. */
    | { readonly kind: 'absent'; readonly revision: bigint | undefined };
}

/** A stream is still current while a change waits this long to be reported, or to be read. */
export const LAG_MS = 2_000;

/** A pull waits at most this long. */
export const HEARTBEAT_MS = 4_000;

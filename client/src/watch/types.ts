import type { Disposal } from '../disposal.ts';
import type { CircletError } from '../errors.ts';
import type { KeySpaceOptions, ReadResult, RequestOptions, ValueEntry } from '../types.ts';

/** Without `key` and `prefix`, a watch covers the whole bucket. */
export interface WatchRange extends Pick<RequestOptions, 'traceparent'> {
  /** `undefined` is refused, so that a missing name does not widen the watch to other keys. */
  readonly key?: string;
  readonly prefix?: string | undefined;
  /** Resumes an earlier watch of the same keys, instead of beginning with their present state. */
  readonly cursor?: string | undefined;
  /** Ends the watch, without an error. */
  readonly signal?: AbortSignal | undefined;
  /** How long a coordinator may take to accept the watch, 5,000 by default. The client waits two seconds longer. */
  readonly timeoutMs?: number | undefined;
}

export interface RawWatchOptions extends WatchRange, KeySpaceOptions {}

export type RawWatchEvent =
  /** All live keys follow. The watch of one key also reports that it is missing. */
  | { readonly type: 'reset'; readonly reason: string }
  /** The result of a get. A key without siblings has no value. `expiresInMs` has the time that each sibling has left. */
  | ({ readonly type: 'change'; readonly key: string; readonly expiresInMs: readonly number[] } & ReadResult)
  /** The key's stored value is corrupt. */
  | { readonly type: 'unreadable'; readonly key: string; readonly error: CircletError }
  /** Keys that were not sent since the reset have no value. */
  | { readonly type: 'synced' }
  /** Follows each batch of changes, and is the heartbeat, written `ageMs` ago. There is no cursor during a reset. */
  | {
      readonly type: 'cursor';
      readonly cursor: string | undefined;
      readonly current: boolean;
      readonly ageMs: number;
    }
  /** The stream broke or could not be opened again. The client keeps trying. */
  | { readonly type: 'disconnected'; readonly error: CircletError };

export interface WatchStatus {
  /** False from the beginning of a reset until all live keys have been reported. */
  readonly synced: boolean;
  /** The loop is at most 15 seconds behind the cluster, at the moment when you read this property. */
  readonly current: boolean;
  /** Resumes after the changes that the loop has handled. There is none during a reset. */
  readonly cursor: string | undefined;
  /** Why the watch is reconnecting. */
  readonly error: CircletError | undefined;
}

export interface WatchOptions extends WatchRange {
  /** Runs between two turns of the loop: when a reset begins or ends, after a batch of changes, and at each heartbeat or failure. */
  readonly onStatus?: ((status: WatchStatus) => void) | undefined;
}

/** The new state of a key. `E` is what `getEntry` returns. */
export type KeyChange<T, E = ValueEntry<T>> =
  | ({ readonly type: 'set'; readonly key: string } & E)
  | { readonly type: 'delete'; readonly key: string; readonly value?: undefined }
  /** `getEntry` would throw this error, such as a ConflictError or a ValueError. The watch continues. */
  | { readonly type: 'error'; readonly key: string; readonly error: Error; readonly value?: undefined };

export interface MirrorStatus {
  /** The mirror is at most 15 seconds behind the cluster. False while it is reconnecting, has fallen behind, or is closed. */
  readonly current: boolean;
  /** The mirror gets no more changes. */
  readonly closed: boolean;
  /** Why the mirror is reconnecting, or the error that closed it. */
  readonly error: Error | undefined;
}

export interface MirrorOptions<T, E = ValueEntry<T>>
  extends Pick<WatchRange, 'prefix' | 'timeoutMs' | 'traceparent'> {
  /** Closes the mirror. */
  readonly signal?: AbortSignal | undefined;
  /** Limits the wait for the initial state. The default is that of the handle or the client. */
  readonly deadlineMs?: number | undefined;
  /** Runs after the mirror has applied a change or an expiry, but not for the initial state. */
  readonly onChange?: ((change: KeyChange<T, E>) => void) | undefined;
  /** Runs when `current` or `closed` changes, and if a new mirror is not current after two seconds, even before it resolves. */
  readonly onStatus?: ((status: MirrorStatus) => void) | undefined;
}

/** A local copy of keys that follows their changes. It has whole keys, with the prefix, in no particular order. */
export interface Mirror<T> extends ReadonlyMap<string, T>, MirrorStatus, Disposal {
  /** The keys that the map leaves out because `getEntry` would throw, with their errors. */
  readonly errors: ReadonlyMap<string, Error>;
  /** Ends the watch. The map keeps its values until they expire. */
  close(): Promise<void>;
}

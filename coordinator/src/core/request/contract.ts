import type { Context } from '@circlet/shared/causality/context.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { KeptTtl, NewWrite, Quorum, WriteKind } from '../client.ts';
import type { RequestOrigin } from './origin.ts';

/** A request for one ordinary key. */
interface RequestBase extends RequestOrigin {
  readonly key: FullKey;
  readonly quorum: Quorum;
}

export interface GetRequest extends RequestBase {
  readonly kind: 'get';
  /**
   * The time of the request, in milliseconds since 1970. Values that have expired by then count as deleted.
   */
  readonly atMs: number;
  /** The result must be at least as new as this context (session guarantee). */
  readonly atLeast: Context | undefined;
}

export interface WriteRequest extends RequestBase {
  readonly kind: 'write';
  readonly writeKind: WriteKind;
  readonly write: NewWrite;
  readonly context: Context | undefined;
  /** Readers of the bucket see only the last of a key's siblings. */
  readonly isLww: boolean;
  readonly keepsTtl: KeptTtl | undefined;
  /** Respond like a get whose result is at least as new as the write. */
  readonly returnValue: boolean;
}

/** Gives the key's live values a new expiry (rule 33). The response is that of a get afterwards. */
export interface TouchRequest extends RequestBase {
  readonly kind: 'touch';
  /** As in a get. */
  readonly atMs: number;
  /** Infinite for no expiry. */
  readonly expiresAtMs: number;
  /** Readers of the bucket see only the last of a key's siblings. */
  readonly isLww: boolean;
}

export type ClientRequest = GetRequest | WriteRequest | TouchRequest;

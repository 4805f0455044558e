import type { Context } from '@circlet/shared/causality/context.ts';
import type { KeyState, WriteId } from '@circlet/shared/causality/key-state.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { OperationReport, OperationEvent } from './rpc/report.ts';
import type { ChangeAnswer } from './admin/changes.ts';
import type { ListAnswer } from './list/listing.ts';
import type { LossAnswer } from './admin/hint-discards.ts';

/** What a client asks of the coordinator, checked by the HTTP layer, and what it is told. */
export interface Quorum {
  /** Replies needed to read: 1..N. */
  readonly r: number;
  /**
   * The client named `r` itself: then that many replicas must vouch for the answer. The default instead gives way, in
   * sloppy mode, to everything reachable (protocol.md, rule 7).
   */
  readonly rIsExplicit: boolean;
  /** Durable copies needed to write: 1..N. */
  readonly w: number;
  /** How many of those must be owners: 0..N. */
  readonly pr: number;
  readonly pw: number;
  /** Whether a fallback may stand in for an owner that cannot be reached. */
  readonly sloppy: boolean;
  readonly timeoutMs: number;
}

/** Everything of a write that is fixed before its first attempt (protocol.md, rule 1). */
export interface NewWrite {
  readonly writeId: WriteId;
  /** The id was derived from a client's Idempotency-Key, so another coordinator may lead it too: never sole. */
  readonly keyed: boolean;
  /** The Idempotency-Key names a writer, and the id has its sequence number. */
  readonly isSequenced?: boolean;
  readonly deleted: boolean;
  readonly writtenAtMs: number;
  /** Undefined for a value that stays, and for a delete. */
  readonly ttlSeconds: number | undefined;
  readonly check: number;
  readonly body: Uint8Array;
}

/** `If-None-Match: *` and `If-Match`: checks against what the coordinator reads, not compare-and-set. */
export type Condition =
  | { readonly kind: 'absent' }
  | { readonly kind: 'matches'; readonly etags: readonly string[] };

interface Asked {
  /** Names the request among those of this process; the answer repeats it. */
  readonly id: number;
  readonly key: FullKey;
  readonly quorum: Quorum;
  /** The answer says how it came about. One that failed for want of replicas does so anyway. */
  readonly isExplained?: boolean;
  /** Told step by step while it is under way, also after its answer. */
  readonly isTraced?: boolean;
  /** The coordinator itself asks, about the bucket registry. A few such requests are admitted under any load. */
  readonly isOwn?: boolean;
}

export interface GetRequest extends Asked {
  readonly kind: 'get';
  /** When it was asked, milliseconds since 1970: what has expired by then is not shown. */
  readonly atMs: number;
  /** The answer must be at least this new (session guarantee). */
  readonly atLeast: Context | undefined;
}

export interface WriteRequest extends Asked {
  readonly kind: 'write';
  readonly write: NewWrite;
  readonly context: Context | undefined;
  readonly condition: Condition | undefined;
  /** Answer like a get that is at least as new as the write. */
  readonly returnValue: boolean;
}

export type ClientRequest = GetRequest | WriteRequest;

/** What a read found: the merged siblings, possibly none, and the context that covers exactly them. */
export interface Reading {
  /** As its replicas have it: whoever shows it takes what has expired for a deletion (`causality/expiry.ts`). */
  readonly state: KeyState;
  readonly context: Context;
  /** As of when, milliseconds since 1970. */
  readonly atMs: number;
}

/** What the machine answers: to a client, or to an operator. */
export type Answer = ClientAnswer | ListAnswer | OperatorAnswer | OperationEvent;
export type OperatorAnswer = ChangeAnswer | LossAnswer;

export type ClientAnswer = Outcomes & {
  /** Of the reads and writes that it took, in order; or of the one that failed. */
  readonly accounts?: readonly OperationReport[];
  /** Of a write without an Idempotency-Key: a second lead may have given it a dot too, or may yet. */
  readonly mayHaveTwin?: true;
};

type Outcomes =
  | { readonly kind: 'read'; readonly reading: Reading; readonly gaveWay?: boolean }
  | { readonly kind: 'written'; readonly context: Context; readonly writeId: WriteId }
  /** A delete that found nothing to delete. */
  | { readonly kind: 'nothing'; readonly context: Context }
  | { readonly kind: 'failed'; readonly failure: Failure };

/** Of a write: `none` when no replica can hold it, ever; `unknown` when one might. Undefined for a read. */
export type Outcome = 'none' | 'unknown';

/** A lead's refusal that any other lead would repeat. */
export type FinalRefusal = 'too_many_siblings' | 'history_full' | 'idempotency_mismatch' | 'sequence_passed';

export type Failure =
  | {
      readonly code: 'quorum_unavailable' | 'timeout';
      readonly need: number;
      readonly got: number;
      readonly from: 'any' | 'owners';
      readonly outcome: Outcome | undefined;
    }
  /** Of a write: nobody that could lead it has seen all that it replaces. */
  | { readonly code: 'stale_replicas'; readonly outcome?: 'none' }
  /** What was read does not meet the condition; the tag of what is there. */
  | { readonly code: 'precondition_failed'; readonly etag: string | undefined }
  | { readonly code: FinalRefusal }
  | { readonly code: 'overloaded'; readonly outcome: Outcome | undefined; readonly retryAfterMs: number }
  | { readonly code: 'internal'; readonly outcome: Outcome | undefined };

export function overloaded(outcome: Outcome | undefined): Failure {
  return { code: 'overloaded', outcome, retryAfterMs: 1_000 };
}

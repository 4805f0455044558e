import { TAG_BYTES } from '../../atomic/register.ts';
import { bytes, id, type Infer, list, optional, struct, union, varint, word } from '../../codec/schema.ts';
import {
  commitSchema,
  counterSchema,
  markSchema,
  revisionSchema,
  traceSchema,
} from '../../transaction/intent.ts';
import { TRANSACTION_KEYS_MAX } from '../../transaction/limits.ts';
import { FULL_KEY_BYTES_MAX } from '../limits.ts';

/** Why one operation has refused its transaction. */
export const operationRefusal = struct({
  /** The operation's position in the transaction. */
  index: varint,
  verdict: word('precondition_failed', 'wrong_type', 'out_of_range', 'value_too_large'),
  /** As in `proposeReply`. */
  detail: varint,
  /** That of the key's value, if it has one. */
  tag: optional(id(TAG_BYTES)),
});

/** What a `proposeStep` asks a lead to do (rules 48 and 49). `id` is the mark on the primary. */
export const transactionStep = union({
  /** The proposal's action and condition are the operation. A check has the action `get`, as all other steps do. */
  prepare: struct({
    primary: bytes(FULL_KEY_BYTES_MAX),
    /** Undefined on the primary itself. */
    id: optional(markSchema),
    /** Unique within the sender's boot. */
    attempt: varint,
    index: varint,
    leaseMs: varint,
    trace: traceSchema,
    /** What the commit will add to the primary: the bytes of its list, and the number of its counters. */
    listBytes: varint,
    counters: varint,
  }),
  /** `counters` has the results of the increments, for the receipt. */
  commit: struct({
    id: markSchema,
    commit: commitSchema,
    counters: list(counterSchema, TRANSACTION_KEYS_MAX),
  }),
  abort: struct({ id: markSchema, refusal: optional(operationRefusal) }),
  apply: struct({ mark: markSchema, revision: revisionSchema }),
  drop: struct({ mark: markSchema }),
  /** A get on which the settler of a joint commit will act, so that a backup's cut must treat it as a step (rule 64). */
  inspect: struct({}),
});

/** Asks a lead to keep younger transactions from the key for `forMs`, because the sender will try again (rule 54). */
export const turn = struct({ sinceMs: varint, forMs: varint });

export type TransactionStep = Infer<typeof transactionStep>;
export type StepOf<Kind extends TransactionStep['kind']> = Extract<TransactionStep, { readonly kind: Kind }>;
export type OperationRefusal = Infer<typeof operationRefusal>;
export type Turn = Infer<typeof turn>;

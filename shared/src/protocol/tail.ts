import type { Infer, Schema } from '../codec/schema.ts';

/**
 * A tail holds the fields that a message has gained since its release. Each is optional, and travels beside the message
 * with a tag and a length of its own:
 *
 *     9 heartbeatAck | 90 liveKeys | 192 capabilities | 4 mergeReply
 *     `------------------ one message ---------------'
 *
 * Every release skips a tag that it does not know, whereas it refuses a whole frame for one byte more inside a
 * message. A sender therefore needs to know nothing about its receiver, which may just have been rolled back.
 */
export interface TailField<T = unknown> {
  readonly tag: number;
  readonly schema: Schema<T>;
  /** The field travels before its message. No new field does. */
  readonly isAhead?: true;
}

/**
 * No message has this tag or a higher one, and each message numbers its new fields from here. A few older fields have
 * lower tags, which no message may take. The last tag is that of the frame's checksum.
 */
export const FIRST_FIELD_TAG = 192;

export type Tail = Readonly<Record<string, TailField>>;
type Gained<F extends Tail> = { readonly [K in keyof F]?: Infer<F[K]['schema']> | undefined };

/** Adds a tail to a released message. Only a frame writes and reads the tail; the schema's own methods leave it out. */
export function withTail<T, const F extends Tail>(
  released: Schema<T>,
  tail: F,
): Schema<T & Gained<F>> & { readonly tail: Tail } {
  return { ...(released as Schema<T & Gained<F>>), tail };
}

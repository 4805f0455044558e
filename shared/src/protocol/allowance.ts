import { type Infer, optional, struct, varint } from '../codec/schema.ts';

/**
 * A coordinator cannot know how many bytes a read will bring, so it tells storage pods how many it has room for.
 *
 *     allowance {bytes}          with each echo: the limit for every read of this coordinator process
 *     read                       -> found, or oversize {id, bytes} when the row is larger
 *     allowance {readId, bytes}  right before the read with this id, once the coordinator has reserved the memory
 *
 * A storage pod that has no allowance from a coordinator, or does not know the message, answers reads of any size.
 */
export const allowance = struct({
  readId: optional(varint),
  bytes: varint,
});

/** The row was not loaded. `bytes` is its size in the store. */
export const oversize = struct({
  id: varint,
  bytes: varint,
});

export type Allowance = Infer<typeof allowance>;

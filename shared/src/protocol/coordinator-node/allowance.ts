import { type Infer, optional, struct, varint } from '../../codec/schema.ts';

/**
 * A coordinator cannot know how many bytes a read will return, so it tells storage nodes how many it has room
 * for.
 *
 *     allowance {bytes}          with each heartbeat: the limit for every read of this coordinator process
 *     read                       -> readReply, or oversize {id, bytes} when the row is larger
 *     allowance {readId, bytes}  right before the read with this id, once the coordinator has reserved the memory
 *
 * A write rewrites the whole row on every replica, however small its value. So a lead that finds a row above
 * `HEAVY_ROW_BYTES` sends `oversize` before its usual reply, and the coordinator admits further writes of
 * that key by the size of the row.
 *
 * A node that has no allowance from a coordinator, or does not know the message, serves reads of any size.
 */
export const allowance = struct({
  readId: optional(varint),
  bytes: varint,
});

/** `bytes` is the size of the row. */
export const oversize = struct({
  id: varint,
  bytes: varint,
});

/** Larger than any single value, and than a thousand small siblings. */
export const HEAVY_ROW_BYTES = 640 * 1024;

export type Allowance = Infer<typeof allowance>;

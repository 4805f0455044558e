import {
  binary,
  bool,
  id,
  type Infer,
  list,
  optional,
  type Schema,
  struct,
  u32,
  varint,
} from '@circlet/shared/codec/schema.ts';
import type { Words128 } from '@circlet/shared/hash/md5.ts';
import { LEAVES } from '@circlet/shared/merkle/tree.ts';
import { VNODES_MAX } from '@circlet/shared/ring/position.ts';
import { snapshotSchema } from '../usage/bucket-counts.ts';

/** The bytes of `fullHash`, without the cost of a string. */
const hash: Schema<Words128> = {
  write: (writer, words) => {
    for (const word of words) writer.u32(swapBytes(word));
  },
  read: (reader) => {
    const next = (): number => swapBytes(reader.u32());
    return [next(), next(), next(), next()];
  },
  layout: 'hash',
};

const swapBytes = (word: number): number =>
  (word << 24) | ((word & 0xff00) << 8) | ((word >>> 8) & 0xff00) | (word >>> 24);

const LEAVES_MAX = VNODES_MAX * LEAVES;

/** The leaves that are not empty. `at` counts them across the whole ring. */
export const savedTrees = struct({ vnodes: varint, leaves: list(struct({ at: varint, hash }), LEAVES_MAX) });

/**
 * Begins a saved summary. Releases up to 0.6.0 would not write its log. They read this as a number of vnodes that no ring
 * has, so they rebuild their trees, and erase the record with their first row write.
 */
export const SUMMARY_MARK = 3;

export const savedSummary = struct({
  logId: u32,
  trees: savedTrees,
  staleLeaves: list(varint, LEAVES_MAX),
  counts: optional(struct({ generation: id(16), snapshot: snapshotSchema })),
});
export type SavedSummary = Infer<typeof savedSummary>;

/** The expiry of a value that never expires is written as 0. */
const expiry: Schema<number> = {
  write: (writer, ms) => writer.varint(Number.isFinite(ms) ? Math.max(1, ms) : 0),
  read: (reader) => reader.varint() || Number.POSITIVE_INFINITY,
  layout: 'expiry',
};
const liveValue = optional(struct({ bytes: varint, expiresAtMs: expiry }));

/** What one row write has done to the summary. */
export const logEntry = struct({
  /** The time up to which keys had expired from the counts, if it has changed since the entry before. */
  seconds: optional(varint),
  leaf: varint,
  /** The XOR of the row's old and new hash. It is absent if the old row was corrupt, which makes the leaf stale. */
  difference: optional(hash),
  /** False if the node was counting its keys, so that `counted` may lack this write. */
  areCountsKnown: bool,
  counted: optional(struct({ bucket: binary(255), old: liveValue, next: liveValue })),
});
export type LogEntry = Infer<typeof logEntry>;

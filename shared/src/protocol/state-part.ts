import { bytes, type Infer, list, struct, varint } from '../codec/schema.ts';
import { FRAME_BYTES_MAX, FULL_KEY_BYTES_MAX } from './limits.ts';
import { digest, dot, writeId } from './coordinator-node/replica.ts';

/**
 * One node's state of a key, for another node to merge: all of it, or one part of a state too large for a
 * frame.
 */
export const statePart = struct({
  key: bytes(FULL_KEY_BYTES_MAX),
  /** The digest of the sender's whole state, of which `state` is part `part` of `parts`. */
  digest,
  part: varint,
  parts: varint,
  singleAttempt: list(writeId, FRAME_BYTES_MAX / 16),
  requires: list(dot, FRAME_BYTES_MAX / 16),
  state: bytes(FRAME_BYTES_MAX),
});

/** Returns whether the page number and page count of a multi-page response are valid. */
export function isPage({ page, pages }: { readonly page: number; readonly pages: number }): boolean {
  return page < pages && pages <= PAGES_MAX;
}

/**
 * Bounded because the requester tracks the pages received. The largest storable row, a gigabyte, needs half
 * as many.
 */
const PAGES_MAX = 4096;

export type WireStatePart = Infer<typeof statePart>;

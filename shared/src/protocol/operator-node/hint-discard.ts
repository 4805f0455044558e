import { nodeName } from '../../causality/dot.ts';
import { type Infer, optional, struct, varint, word } from '../../codec/schema.ts';

/**
 * Messages by which an operator discards hints. There is no other way to drop an undelivered hint (rule 6).
 *
 *     coordinator -> holder  discardRequest   preview the hints for this node; then, repeatedly: discard a slice of them
 *     holder -> coordinator  discardResponse  what would be lost; then what has been discarded so far
 */
export const discardRequest = struct({
  id: varint,
  /** The node that the hints are for. */
  target: nodeName,
  /** Only the hints in this preview are discarded. Absent to request a preview. */
  previewId: optional(varint),
});

export const discardResponse = struct({
  id: varint,
  /**
   * `losing`: repeat the request to discard more. `outdated`: the preview is no longer valid, so request a
   * new one. `read_only`: the holder's disk is full, and discarding needs to write.
   */
  status: word('shown', 'losing', 'lost', 'outdated', 'read_only'),
  previewId: varint,
  keys: varint,
  bytes: varint,
  /** The age of the oldest hint in the preview. */
  oldestAgeMs: varint,
});

export type DiscardRequest = Infer<typeof discardRequest>;
export type DiscardResponse = Infer<typeof discardResponse>;

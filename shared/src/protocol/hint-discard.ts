import { nodeName } from '../causality/dot.ts';
import { type Infer, optional, struct, varint, word } from '../codec/schema.ts';

/**
 * An operator gives hints up, which is the only way one is ever discarded that was not delivered (rule 6):
 *
 *     coordinator -> holder  lossAsk   what do you hold for this node?  then, until all is gone: discard some of that
 *     holder -> coordinator  lossTold  what would be lost; then, what has been lost so far
 */
export const discardRequest = struct({
  id: varint,
  /** Whom the hints are owed to. */
  target: nodeName,
  /** What was shown: only that is discarded. Absent to be shown it. */
  look: optional(varint),
});

export const discardResponse = struct({
  id: varint,
  /**
   * `losing`: ask again for more of it. `outdated`: what was shown is not known any more, look again. `read_only`: the disk of
   * the holder is full, and discarding writes too.
   */
  status: word('shown', 'losing', 'lost', 'outdated', 'read_only'),
  look: varint,
  keys: varint,
  bytes: varint,
  /** Of what was shown. */
  oldestAgeMs: varint,
});

export type LossAsk = Infer<typeof discardRequest>;
export type LossTold = Infer<typeof discardResponse>;

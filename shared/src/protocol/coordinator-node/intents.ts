import { bytes, type Infer, list, struct, varint } from '../../codec/schema.ts';
import { FULL_KEY_BYTES_MAX } from '../limits.ts';

export const SWEEP_INTENTS_MAX = 256;

/**
 * A node asks a coordinator to settle the intents on these keys (rule 55). There is no reply: the node sees its rows
 * change, or asks again.
 */
export const sweepIntents = struct({ keys: list(bytes(FULL_KEY_BYTES_MAX), SWEEP_INTENTS_MAX) });

/** A node's rows that have an intent. Ages start again when the node restarts. */
export const intentsHeld = struct({ keys: varint, oldestAgeMs: varint });

export type IntentsHeld = Infer<typeof intentsHeld>;

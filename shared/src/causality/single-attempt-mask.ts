import { latin1 } from '../codec/bytes.ts';
import type { KeyState, Sibling, WriteId, WriteIds } from './key-state.ts';

/**
 * Marks the single-attempt siblings of a state: one bit per sibling, in order, as a binary string without
 * trailing zeros. A replica that lacks the mark stores the write's id needlessly once it is superseded
 * (`merge`), and a key can hold only 16,384 such ids.
 */
export type SingleAttemptMask = string;

/** Enough for 8,192 siblings; any further ones go unmarked. */
export const SINGLE_ATTEMPT_MASK_BYTES_MAX = 1_024;

export function singleAttemptMask(
  { siblings }: Pick<KeyState, 'siblings'>,
  singleAttempt: WriteIds,
): SingleAttemptMask {
  if (siblings.length === 1) return singleAttempt.has((siblings[0] as Sibling).writeId) ? '\x01' : '';
  const marked = siblings.findLastIndex(({ writeId }) => singleAttempt.has(writeId));
  const bytes = new Uint8Array(Math.min(SINGLE_ATTEMPT_MASK_BYTES_MAX, (marked + 8) >>> 3));
  for (let i = 0; i < bytes.length * 8 && i <= marked; i++) {
    if (singleAttempt.has((siblings[i] as Sibling).writeId))
      bytes[i >>> 3] = (bytes[i >>> 3] as number) | (1 << (i & 7));
  }
  return latin1(bytes);
}

/** Returns the single-attempt writes among the siblings of a state or state part. */
export function singleAttemptIn(
  { siblings }: Pick<KeyState, 'siblings'>,
  singleAttempt: WriteIds,
): readonly WriteId[] {
  return siblings.filter(({ writeId }) => singleAttempt.has(writeId)).map(({ writeId }) => writeId);
}

/** Returns the writes that a mask marks among the siblings of this state. */
export function idsInMask(
  { siblings }: Pick<KeyState, 'siblings'>,
  mask: SingleAttemptMask,
): readonly WriteId[] {
  if (mask === '') return [];
  if (mask === '\x01' && siblings.length > 0) return [(siblings[0] as Sibling).writeId];
  const isMarked = (i: number) => (mask.charCodeAt(i >>> 3) & (1 << (i & 7))) !== 0;
  return siblings.filter((_, i) => isMarked(i)).map(({ writeId }) => writeId);
}

import { latin1 } from '../codec/bytes.ts';
import type { KeyState, Sibling, WriteId, WriteIds } from './key-state.ts';

/**
 * Which siblings of a state are known to have no twin, one bit each in their order, as a binary string without trailing zeros. Whoever
 * lacks the mark of one has its id remembered for nothing when it dies (`merge`), and 16,384 of these are as many as a key can have.
 */
export type SoleMask = string;

/** 8,192 siblings; those behind them are not marked. */
export const SOLE_MASK_BYTES_MAX = 1_024;

export function soleMask({ siblings }: Pick<KeyState, 'siblings'>, singleAttempt: WriteIds): SoleMask {
  const marked = siblings.findLastIndex(({ writeId }) => singleAttempt.has(writeId));
  const bytes = new Uint8Array(Math.min(SOLE_MASK_BYTES_MAX, (marked + 8) >>> 3));
  for (let i = 0; i < bytes.length * 8 && i <= marked; i++) {
    if (singleAttempt.has((siblings[i] as Sibling).writeId))
      bytes[i >>> 3] = (bytes[i >>> 3] as number) | (1 << (i & 7));
  }
  return latin1(bytes);
}

/** Those of these writes that are in a part of their state. */
export function soleIn(
  { siblings }: Pick<KeyState, 'siblings'>,
  singleAttempt: WriteIds,
): readonly WriteId[] {
  return siblings.filter(({ writeId }) => singleAttempt.has(writeId)).map(({ writeId }) => writeId);
}

/** The writes that a mask over the siblings of this state names. */
export function soleOf({ siblings }: Pick<KeyState, 'siblings'>, mask: SoleMask): readonly WriteId[] {
  if (mask === '') return [];
  const isMarked = (i: number) => (mask.charCodeAt(i >>> 3) & (1 << (i & 7))) !== 0;
  return siblings.filter((_, i) => isMarked(i)).map(({ writeId }) => writeId);
}

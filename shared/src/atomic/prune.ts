import { sameHistory } from '../causality/history.ts';
import { type KeyState, stateOfOnly } from '../causality/key-state.ts';
import { prune } from '../causality/prune.ts';
import { DecodeError } from '../codec/bytes.ts';
import { hasDamagedTop } from './damage.ts';
import { hasExpired, registerOf, valueOf } from './register.ts';

export interface AtomicPruning {
  readonly generation: string;
  /** How long receipts are kept. */
  readonly receiptMs: number;
}

/**
 * Prunes the state of an atomic key after a reap round, as `prune` does for an ordinary one (rule 30).
 *
 * Only the top value stays. Claims go, because every later ballot has a higher epoch. A deleted or expired value
 * goes too, and the row with it, if its receipts have run out and it is unchanged since an earlier round.
 *
 * A release that does not know atomic keys sees live siblings and keeps them all. Repair then returns them to
 * the other owners, where they rank as low as before.
 */
export function pruneAtomic(
  state: KeyState,
  at: number,
  expiredMs: number,
  { generation, receiptMs }: AtomicPruning,
): KeyState | undefined {
  if (state.pruned !== undefined && state.pruned.at >= at) return state;
  try {
    if (hasDamagedTop(state, generation)) return state;
    const register = registerOf(state, generation);
    const sibling = register.topValue?.sibling;
    if (sibling === undefined) return undefined;
    const value = valueOf(register);
    // A transaction may yet give the key a value, or have its decision here (rule 50).
    const isHeld = value.intent !== undefined;
    const isGone = !isHeld && (value.content === undefined || hasExpired(value, expiredMs));
    // A revision from a backup can be ahead of this cluster's epochs. Without the row, the next would be lower.
    const isRevisionPassed = value.revision.epoch < at;
    const isDead = isGone && isRevisionPassed && sibling.writtenAtMs + receiptMs <= expiredMs;
    if (!isDead && state.siblings.length === 1) return prune(state, at, expiredMs);
    const alone = stateOfOnly([sibling]);
    if (isDead && state.pruned !== undefined && sameHistory(alone.history, state.history)) return undefined;
    return { ...alone, pruned: { at, agedIds: [] } };
  } catch (error) {
    // Keep a row that this release cannot read. Requests for the key report the error.
    if (error instanceof DecodeError) return state;
    throw error;
  }
}

/** Returns whether a reap round has anything to remove now. */
export function isAtomicPrunable(state: KeyState, nowMs: number, pruning: AtomicPruning): boolean {
  return pruneAtomic(state, Number.MAX_SAFE_INTEGER, nowMs, pruning) !== state;
}

import { isDamaged, type KeyState, type Sibling } from '../causality/key-state.ts';
import { matchesChecksum } from '../causality/value-checksum.ts';
import { registerOf } from './register.ts';

/** A body begins with its kind, its generation, and two varints that are rarely longer than four bytes. */
const BALLOT_BYTES = 1 + 4 + 2 * 4;

/**
 * Returns whether a damaged body leaves the register's tops in doubt. A node must then neither lead nor vote on the key, nor
 * remove a sibling (rule 65).
 *
 * Suppose that a failed write is stranded on one node, and its only copy is damaged. It ranks below the chosen value, and no
 * repair can mend it, so it must not block the key. But if the bit has flipped in its ballot, it may be the chosen value itself.
 */
export function hasDamagedTop(state: KeyState, generation: string): boolean {
  const damaged = state.siblings.filter(isDamaged);
  if (damaged.length === 0) return false;
  if (damaged.some(hasDamagedBallot)) return true;
  const { top, topValue } = registerOf(state, generation);
  return damaged.some((sibling) => sibling === top?.sibling || sibling === topValue?.sibling);
}

/** Whether the body would match its checksum with one bit of its ballot flipped back. */
function hasDamagedBallot({ body, check }: Sibling): boolean {
  for (const [at, byte] of body.subarray(0, BALLOT_BYTES).entries())
    for (let bit = 0; bit < 8; bit++)
      if (matchesChecksum(body.with(at, byte ^ (1 << bit)), check)) return true;
  return false;
}

/**
 * A member's status in one node's view. The roster says who exists; liveness never adds or removes a member.
 */
export type Liveness = 'alive' | 'suspect' | 'down';

/** A claim about one member. `incarnation` is that member's own number: only it may raise it, to refute. */
export interface MemberUpdate {
  readonly name: string;
  readonly status: Liveness;
  readonly incarnation: number;
}

type Claim = Pick<MemberUpdate, 'status' | 'incarnation'>;

/**
 * How far a claim may be ahead of the incarnation that the member itself reported. Honest claims are only a
 * few ahead. Without a limit, one false claim of 2^53 - 1 would leave no number to refute with; at 1,000 per
 * message that takes 9 x 10^12 messages.
 */
export const INCARNATION_JUMP_MAX = 1_000;

const RANK: Record<Liveness, number> = { alive: 0, suspect: 1, down: 2 };

/**
 * Returns whether `claim` replaces `known`: the higher incarnation wins, and within one the worse status
 * (SWIM 4.2). Unlike in the paper, `down` is not final, because the roster, not gossip, decides who has left.
 * The order is total, so any order, grouping or repetition of the same claims gives the same result.
 */
export function overrides(claim: Claim, known: Claim): boolean {
  if (claim.incarnation !== known.incarnation) return claim.incarnation > known.incarnation;
  return RANK[claim.status] > RANK[known.status];
}

/** Downgrades a second-hand `down` to `suspect`: hearsay alone never marks a member down. */
export function asHearsay(update: MemberUpdate): MemberUpdate {
  return update.status === 'down' ? { ...update, status: 'suspect' } : update;
}

/**
 * Returns the incarnation that a member takes after hearing `claim` about itself: the least that is not
 * behind the claim, and strictly ahead of an accusation. A claim is followed only up to the jump limit, so a
 * member restarted at 0 regains its old number in a few exchanges, while a liar gains only 1,000 per message.
 */
export function refutation(own: number, claim: Claim): number {
  const credible = Math.min(claim.incarnation, own + INCARNATION_JUMP_MAX);
  return Math.max(own, claim.status === 'alive' ? credible : credible + 1);
}

export function isIncarnation(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

import {
  asHearsay,
  INCARNATION_JUMP_MAX,
  isIncarnation,
  type Liveness,
  type MemberUpdate,
  overrides,
} from './member.ts';
import { newSuspicion, type Suspicion } from './suspicion.ts';

/**
 * The outcome of a claim: `adopted` (our view changed), `confirmed` (one more accuser of a suspect),
 * `outdated` (an accusation that the member has since refuted), `known` (nothing new), or the reason for
 * refusing it.
 */
export type ClaimOutcome =
  'adopted' | 'confirmed' | 'outdated' | 'known' | 'malformed' | 'version jump refused';

/** One other member in our view. */
export class GossipPeer {
  readonly name: string;
  status: Liveness = 'alive';
  incarnation = 0;
  /** Present exactly while the status is `suspect`. */
  suspicion: Suspicion | undefined;
  /**
   * The highest incarnation that the peer reported itself. Claims about it are limited to what it can refute
   * in one step.
   */
  private proven = 0;
  private readonly changed: (name: string, status: Liveness) => void;

  constructor(name: string, changed: (name: string, status: Liveness) => void) {
    this.name = name;
    this.changed = changed;
  }

  get claim(): MemberUpdate {
    return { name: this.name, status: this.status, incarnation: this.incarnation };
  }

  adopt(status: Liveness, incarnation: number): void {
    const isChange = status !== this.status;
    this.status = status;
    this.incarnation = incarnation;
    this.suspicion = status === 'suspect' ? newSuspicion() : undefined;
    if (isChange) this.changed(this.name, status);
  }

  /**
   * Discards the evidence so far, after the peer responded or this node was paused. The peer stays suspect.
   */
  resetSuspicion(): void {
    if (this.suspicion !== undefined) this.suspicion = newSuspicion();
  }

  /** Applies a claim about this peer made by `from`, another member or the peer itself. */
  hear(from: string, update: MemberUpdate): ClaimOutcome {
    if (!isIncarnation(update.incarnation)) return 'malformed';
    if (update.incarnation > this.proven + INCARNATION_JUMP_MAX) return 'version jump refused';
    const claim = asHearsay(update);
    if (overrides(claim, this)) {
      this.adopt(claim.status, claim.incarnation);
      this.suspicion?.accusers.add(from);
      return 'adopted';
    }
    if (claim.status === 'alive') return 'known';
    if (claim.incarnation < this.incarnation) return this.status === 'alive' ? 'outdated' : 'known';
    if (this.suspicion === undefined || this.suspicion.accusers.has(from)) return 'known';
    this.suspicion.accusers.add(from);
    return 'confirmed';
  }

  /**
   * Applies the incarnation in a message from the peer itself, and returns false if it was capped. A jump
   * beyond the limit is followed step by step instead of refused, so that a new node can catch up with a
   * member that has refuted thousands of times. The limit is one higher than for hearsay, so that the highest
   * possible lie can be refuted in one step.
   */
  hearItself(incarnation: number): boolean {
    const credible = Math.min(incarnation, this.proven + INCARNATION_JUMP_MAX + 1);
    this.proven = Math.max(this.proven, credible);
    if (credible > this.incarnation) this.adopt('alive', credible);
    return credible === incarnation;
  }
}

import type { Liveness, MemberUpdate } from './member.ts';

interface Envelope {
  readonly seq: number;
  /** The sender's own incarnation, which no other member can assert for it. */
  readonly incarnation: number;
  /**
   * Piggybacked claims about others, and about the receiver if the sender considers it suspect or down. At
   * most 16.
   */
  readonly updates: readonly MemberUpdate[];
}

/** The codec guarantees the field types; the machine checks their ranges. */
export type SwimMessage =
  | ({ readonly kind: 'ping' } & Envelope)
  | ({ readonly kind: 'ack' } & Envelope)
  | ({ readonly kind: 'pingRequest'; readonly target: string } & Envelope)
  /** A helper's response. `reached: false` means that the helper is healthy and the target silent. */
  | ({ readonly kind: 'pingReport'; readonly reached: boolean } & Envelope);

/** Handed back to `Swim.timer` by the host, never cancelled: one whose generation has passed is ignored. */
export type SwimTimer = { readonly generation: number; readonly dueMs: number } & (
  | { readonly kind: 'period' | 'ackTimeout' }
  | { readonly kind: 'suspicion'; readonly name: string }
  | { readonly kind: 'relayTimeout'; readonly origin: string }
);

/**
 * A protocol violation by a peer, for the host to count. The offending part of the message has no effect,
 * with one exception: a member's claim about itself, or a claim about us, that exceeds the jump limit is
 * accepted up to the limit.
 */
export type SwimViolation = 'outside roster' | 'version jump refused' | 'malformed' | 'too many updates';

export type SwimEffect =
  | { readonly kind: 'send'; readonly to: string; readonly message: SwimMessage }
  | { readonly kind: 'schedule'; readonly timer: SwimTimer; readonly afterMs: number }
  /** A member's status changed in our view. */
  | { readonly kind: 'changed'; readonly name: string; readonly status: Liveness }
  /** `about` is the member in question; the same as `from` when the sender itself is. */
  | {
      readonly kind: 'notice';
      readonly notice: SwimViolation;
      readonly from: string;
      readonly about: string;
    };

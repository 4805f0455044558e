import type { Propose } from '../protocol/coordinator-node/atomic.ts';

/**
 * What a write with an Idempotency-Key asks of its receipt. Such a write has no lane, so the terms travel in that
 * field of `propose`. An earlier coordinator sends 0 there. An earlier lead ignores the field and keeps the receipt
 * for the full time, which is safe, whereas it would not reply to a new message at all.
 */
export interface ReceiptTerms {
  /** The request has `Circlet-Sequence`. Its `sequence` does not tell if it is 0. */
  readonly isNumbered: boolean;
  /** Undefined for the full time. */
  readonly lifetimeMs: number | undefined;
}

export function encodeTerms({ isNumbered, lifetimeMs = 0 }: ReceiptTerms): number {
  return 2 * Math.ceil(lifetimeMs) + (isNumbered ? 1 : 0);
}

/** Returns undefined for a write without an Idempotency-Key. */
export function termsOf({ writer, lane, sequence }: Propose): ReceiptTerms | undefined {
  if (writer === undefined) return undefined;
  return { isNumbered: lane % 2 === 1 || sequence > 0, lifetimeMs: Math.floor(lane / 2) || undefined };
}

import type { Dot } from '@circlet/shared/causality/dot.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import type { RequestFailure } from '../rpc/operation.ts';

/**
 * One request to a node to lead a write. Every attempt may mint a dot, even if its reply never arrives (rule
 * 14).
 */
export interface LeadAttempt {
  readonly node: string;
  readonly requestId: number;
  readonly sentMs: number;
  /**
   * `silent`: timed out or hung, but a late reply still counts. `past`: sent under an earlier topology, or lost when a
   * NATS server failed, so its reply is ignored.
   */
  status: 'open' | 'led' | 'refused' | 'silent' | 'past';
  /**
   * The coordinator stopped waiting for the reply, so the node may have minted a dot that the coordinator
   * does not know.
   */
  wasSilent: boolean;
  /**
   * The request was addressed to an earlier boot of the node, which may have executed it and crashed before
   * replying.
   */
  possiblyDone: boolean;
  /** The coordinator has used the lead's reply, or the early dot that precedes it. */
  isDotTaken: boolean;
  failure: RequestFailure | undefined;
  /**
   * Dots that let a node report later what became of the write: the write's own, or those of the write that
   * superseded it.
   */
  dots: readonly Dot[];
}

export function newAttempt(node: string, requestId: number, sentMs: number): LeadAttempt {
  return {
    node,
    requestId,
    sentMs,
    status: 'open',
    wasSilent: false,
    possiblyDone: false,
    isDotTaken: false,
    failure: undefined,
    dots: [],
  };
}

export function markNoReply(attempt: LeadAttempt, status: 'silent' | 'past'): void {
  attempt.status = status;
  attempt.wasSilent = true;
}

/** Whether the lead hung or failed with an internal error on this write. */
export function isBroken({ status, wasSilent, failure }: LeadAttempt): boolean {
  return status === 'silent' || (wasSilent && status !== 'past') || failure === 'internal';
}

/** Whether the attempt has failed in a way that its lead's absence from the bus explains. */
export function mayBeLostOnBus({ status, failure }: LeadAttempt): boolean {
  return status === 'silent' || failure === 'unreachable' || failure === 'not_ready';
}

/** Whether the attempt certainly had no effect: its lead refused it, or it never reached the lead. */
export function hadNoEffect({ status, wasSilent, possiblyDone, isDotTaken, failure }: LeadAttempt): boolean {
  return status === 'refused' && !wasSilent && !possiblyDone && !isDotTaken && failure !== 'internal';
}

/**
 * Returns the dots of the sibling that superseded the write at its lead, or none if there are several
 * siblings. A single sibling has superseded everything before it. One of several may be concurrent with the
 * write, so a node that has seen it may never have seen the write.
 */
export function dotsOfSuccessor(parts: readonly KeyState[]): readonly Dot[] {
  const [successor, ...others] = parts.flatMap(({ siblings }) => siblings);
  return successor === undefined || others.length > 0 ? [] : successor.dots;
}

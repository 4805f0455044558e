import type { Dot } from '@circlet/shared/causality/dot.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { RequestFailure } from '../rpc/operation.ts';

/** One request to a node to lead a write. Each may mint a dot, whether or not we hear of it (protocol.md, rule 14). */
export interface Attempt {
  readonly node: string;
  readonly requestId: number;
  readonly sentMs: number;
  /** `past`: it was asked in a topology that is over, and is not heard any more. */
  status: 'open' | 'led' | 'refused' | 'silent' | 'past';
  /** It may have done something that we do not know of. */
  wasSilent: boolean;
  /** The same of an earlier life of the node, which may have died before it answered. */
  mayBeDone: boolean;
  why: RequestFailure | undefined;
  /** Whoever has seen one of these can say later what became of the write: its own, or those of what has superseded it. */
  dots: readonly Dot[];
  /** Of its state, where it tells that. */
  parts: KeyState[];
}

export function newAttempt(node: string, requestId: number, sentMs: number): Attempt {
  const unheard = { wasSilent: false, mayBeDone: false, why: undefined, dots: [] };
  return { node, requestId, sentMs, status: 'open', ...unheard, parts: [] };
}

export function markUnheard(attempt: Attempt, status: 'silent' | 'past'): void {
  attempt.status = status;
  attempt.wasSilent = true;
}

/** The lead hung, or broke on the write. */
export function isBroken({ status, wasSilent, why }: Attempt): boolean {
  return (wasSilent && status !== 'past') || why === 'internal';
}

/** It was refused by its lead, or never reached one: nothing will come of it. */
export function isUndone({ status, wasSilent, mayBeDone, why }: Attempt): boolean {
  return status === 'refused' && !wasSilent && !mayBeDone && why !== 'internal';
}

/**
 * A lead tells its state when the write is already superseded there, as what superseded it must reach W copies instead (rule 22), or when
 * the context of the write is cut. True when this was the last part of it. Two leads' parts are parts of two states: what only one of them has would count as dead.
 */
export function takePart(attempt: Attempt, { part, parts, state }: MessageOf<'leadReply'>): boolean {
  if (part === 0) attempt.parts = [];
  if (part !== attempt.parts.length) return false;
  attempt.parts.push(decodeState(state));
  return attempt.parts.length === parts;
}

/**
 * Of what is there in place of a write that its lead has superseded. Only of one that is there alone: it has seen all that was there
 * before. Of several, one may have come beside the write, and who has seen that one may never have heard of the write.
 */
export function dotsOfHeir({ parts }: Attempt): readonly Dot[] {
  const [heir, ...others] = parts.flatMap(({ siblings }) => siblings);
  return heir === undefined || others.length > 0 ? [] : heir.dots;
}

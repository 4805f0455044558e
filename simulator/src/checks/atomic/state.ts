import { REVISIONS_PER_EPOCH, type Version } from './history.ts';
import { effectOf, keepsExpiry } from './model.ts';
import type { Obligation, Write } from './obligations.ts';

/** The key at one point of a linearization. */
export interface State {
  readonly revision: bigint;
  readonly etag: string | undefined;
  /** Undefined if the key is absent. */
  readonly content: string | undefined;
  /** When the value expires, for each attempt that may have written it. Empty without a TTL. */
  readonly expiriesMs: readonly number[];
}

export const ABSENT = { etag: undefined, content: undefined, expiriesMs: [] };

/** Returns the value that a write leaves, or undefined if it cannot take effect in this state. */
export function apply({ command, wallsMs }: Pick<Write, 'command' | 'wallsMs'>, state: State) {
  const effect = effectOf(command, state);
  if (typeof effect === 'string' || hasExpired(state, Math.min(...wallsMs))) return undefined;
  if (state.content !== undefined && keepsExpiry(command, state.expiriesMs.length > 0))
    return { ...effect, expiriesMs: state.expiriesMs };
  const ttlSeconds = command.kind === 'delete' ? undefined : command.ttlSeconds;
  return {
    ...effect,
    expiriesMs: ttlSeconds === undefined ? [] : wallsMs.map((ms) => ms + 1000 * ttlSeconds),
  };
}

export function observes(
  { command, answer, wallMs, write }: Pick<Obligation, 'command' | 'answer' | 'wallMs' | 'write'>,
  state: State,
): boolean {
  if (write !== undefined || hasExpired(state, wallMs)) return false;
  if (answer.kind === 'found') {
    const { expiresAtMs } = answer;
    const { revision, etag, content } = state;
    const isExpiry = mayExpireAt(state, expiresAtMs) && wallMs < (expiresAtMs ?? Number.POSITIVE_INFINITY);
    return isExpiry && answer.revision === revision && answer.etag === etag && answer.content === content;
  }
  const effect = command === undefined ? undefined : effectOf(command, state);
  if (answer.kind === 'refused') return effect === answer.code && (answer.etag ?? state.etag) === state.etag;
  return state.content === undefined && typeof effect !== 'string';
}

export function mayExpireAt(
  { expiriesMs }: Pick<State, 'expiriesMs'>,
  expiresAtMs: number | undefined,
): boolean {
  return expiresAtMs === undefined ? expiriesMs.length === 0 : expiriesMs.includes(expiresAtMs);
}

export function isVersionOf(state: State, version: Version): boolean {
  return (
    version.revision === state.revision && ('isUnseen' in version || mayExpireAt(state, version.expiresAtMs))
  );
}

export function hasExpired({ expiriesMs }: State, wallMs: number): boolean {
  return expiriesMs.length > 0 && wallMs >= Math.max(...expiriesMs);
}

export function follows(revision: bigint, state: State): boolean {
  if (revision <= state.revision) return false;
  return (
    state.content === undefined || revision === state.revision + 1n || revision % REVISIONS_PER_EPOCH === 0n
  );
}

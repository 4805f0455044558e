import { type SupersededIds, compact, isAmong } from './superseded-ids.ts';
import { deletionOf, hasExpired } from './expiry.ts';
import { historyOf, sameHistory } from './history.ts';
import { type KeyState, type Sibling } from './key-state.ts';

/**
 * Prunes a state after a reap round (rule 8). The round proved that all owners had this state when epoch `at`
 * began and that no other node held the key. Every write that was dead then is dead on every disk, and
 * messages still in flight belong to an earlier epoch and are refused.
 *
 * - The dots of dead writes are dropped.
 * - Superseded ids stay for one more round. They identify retried requests, and rounds are at least as far
 *   apart as that deduplication is promised.
 * - A value that had expired by `expiredMs` becomes a tombstone.
 * - A tombstone beside a later value is dropped. Its dots stay for one more round, because an owner that does
 *   not prune this time (its row is busy or suspect) still holds it.
 * - A lone tombstone stays until a round finds it unchanged since the previous round; then the whole row
 *   goes, and the result is undefined.
 *
 * Returns the same object when nothing is worth rewriting.
 */
export function prune(state: KeyState, at: number, expiredMs: number): KeyState | undefined {
  const { pruned } = state;
  if (!isPrunable(state, expiredMs) || (pruned !== undefined && pruned.at >= at)) return state;
  const all = state.siblings.map((sibling) =>
    hasExpired(sibling, expiredMs) ? deletionOf(sibling) : sibling,
  );
  const siblings = survivingSiblings(all);
  const history = historyOf(all.flatMap(({ dots }) => dots));
  const dead = all.filter((sibling) => !siblings.includes(sibling)).map(({ writeId }) => writeId);
  const recent = state.supersededIds.filter(
    (writeId) => pruned === undefined || !isAmong(pruned.agedIds, writeId),
  );
  const supersededIds = dead.length === 0 ? recent : compact([...recent, ...dead].toSorted());
  const isUnchanged =
    pruned !== undefined &&
    supersededIds.length === 0 &&
    sameHistory(history, state.history) &&
    all.every((sibling, i) => sibling === state.siblings[i]);
  if (isUnchanged && siblings.every(({ deleted }) => deleted)) return undefined;
  return { siblings, history, supersededIds, pruned: { at, agedIds: supersededIds } };
}

/** A state's superseded ids at the start of a reap round. */
export interface IdsAtReapEpoch {
  readonly all: SupersededIds;
  /** The ids that were already superseded at the start of the previous round. */
  readonly old: SupersededIds;
}

/**
 * Prunes a state that was written while the round ran. Superseded ids age as in {@link prune}, so even a key
 * that is never idle forgets old writers. The history stays, because the owners may have differed in it; so
 * does `pruned.at`, which asserts that they did not. The function is idempotent.
 */
export function pruneBusy(state: KeyState, { all, old }: IdsAtReapEpoch): KeyState {
  const supersededIds = state.supersededIds.filter((id) => !isAmong(old, id));
  const marked = state.pruned?.agedIds ?? [];
  const aged = supersededIds.filter((id) => isAmong(all, id) || isAmong(marked, id));
  if (supersededIds.length === state.supersededIds.length && aged.length === marked.length) return state;
  return { ...state, supersededIds, pruned: { at: state.pruned?.at ?? 0, agedIds: aged } };
}

/**
 * Returns whether a reap round has anything to remove now: a tombstone, an expired value, superseded ids, or
 * an actor that has no sibling left.
 */
export function isPrunable({ siblings, history, supersededIds }: KeyState, nowMs: number): boolean {
  if (supersededIds.length > 0 || siblings.length === 0) return true;
  if (siblings.some((sibling) => hasExpired(sibling, nowMs)) || siblings.every(({ deleted }) => deleted))
    return true;
  if (survivingSiblings(siblings).length < siblings.length) return true;
  return history.actors.some(
    (actor) => !siblings.some(({ dots }) => dots.some((dot) => dot.actor === actor)),
  );
}

/**
 * Returns the siblings that outlast a round. Tombstones beside values are dropped, except one that is the
 * latest write: last-write-wins readers would otherwise see a value that lost to it. If there are only
 * tombstones, one is enough. The others become superseded ids, which keeps a delete made since the last round
 * distinguishable.
 */
function survivingSiblings(siblings: readonly Sibling[]): readonly Sibling[] {
  if (!siblings.some(({ deleted }) => deleted)) return siblings;
  const lastMs = Math.max(...siblings.map(({ writtenAtMs }) => writtenAtMs));
  const survivors = siblings.filter(({ deleted, writtenAtMs }) => !deleted || writtenAtMs === lastMs);
  return survivors.every(({ deleted }) => deleted) ? survivors.slice(0, 1) : survivors;
}

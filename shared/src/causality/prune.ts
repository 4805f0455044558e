import { type Closed, compact, isAmong } from './superseded-ids.ts';
import { deletionOf, hasExpired } from './expiry.ts';
import { historyOf, sameHistory } from './history.ts';
import { type KeyState, type Sibling } from './key-state.ts';

/**
 * What a reap round leaves of a state that all owners had when epoch `at` began, while nobody held anything else of the key
 * (protocol.md, rule 8): whatever was dead then is dead on every disk, and what was under way is of an earlier epoch and taken
 * by nobody any more. So the dots of dead writes can go. The ids of closed writes are kept for one more round: they are how the
 * repeat of a request is known, and rounds are as far apart as that is promised. What had expired by `expiredMs` is a deletion.
 * A deletion beside a later value has done what it was to do, and is dead; one that is alone is the key's state, and when a round finds
 * it as the last one left it, all of it goes: undefined.
 *
 * The same state, when there is nothing in it that would be worth writing it again.
 */
export function fold(state: KeyState, at: number, expiredMs: number): KeyState | undefined {
  const { folded } = state;
  if (!isFoldable(state, expiredMs) || (folded !== undefined && folded.at >= at)) return state;
  const all = state.siblings.map((each) => (hasExpired(each, expiredMs) ? deletionOf(each) : each));
  const siblings = lasting(all);
  const history = historyOf(siblings.flatMap(({ dots }) => dots));
  const dead = all.filter((each) => !siblings.includes(each)).map(({ writeId }) => writeId);
  const known = state.closed.filter((writeId) => folded === undefined || !isAmong(folded.closed, writeId));
  const closed = dead.length === 0 ? known : compact([...known, ...dead].toSorted());
  const isStill =
    folded !== undefined &&
    closed.length === 0 &&
    sameHistory(history, state.history) &&
    all.every((each, i) => each === state.siblings[i]);
  if (isStill && siblings.every(({ deleted }) => deleted)) return undefined;
  return { siblings, history, closed, folded: { at, closed } };
}

/** The closed ids of a state when a round began. */
export interface ClosedAtCut {
  readonly all: Closed;
  /** Those that were closed when the round before began, too. */
  readonly old: Closed;
}

/**
 * What a round leaves of a state that was written while the round ran. Closed ids age as in {@link fold}, so a key that
 * never rests forgets its writers too. The history stays, because the owners may have differed in it; for the same reason
 * `folded.at`, which says that they did not, stays as it was. Folding twice changes nothing more.
 */
export function foldBusy(state: KeyState, { all, old }: ClosedAtCut): KeyState {
  const closed = state.closed.filter((id) => !isAmong(old, id));
  const marked = state.folded?.closed ?? [];
  const aged = closed.filter((id) => isAmong(all, id) || isAmong(marked, id));
  if (closed.length === state.closed.length && aged.length === marked.length) return state;
  return { ...state, closed, folded: { at: state.folded?.at ?? 0, closed: aged } };
}

/**
 * Whether rounds have something to take away at this moment: a deletion, a value that has expired, closed writes, or an actor of whom
 * nothing is left but its dots.
 */
export function isFoldable({ siblings, history, closed }: KeyState, nowMs: number): boolean {
  if (closed.length > 0 || siblings.length === 0) return true;
  if (siblings.some((sibling) => hasExpired(sibling, nowMs)) || siblings.every(({ deleted }) => deleted))
    return true;
  if (lasting(siblings).length < siblings.length) return true;
  return history.actors.some(
    (actor) => !siblings.some(({ dots }) => dots.some((dot) => dot.actor === actor)),
  );
}

/**
 * Without the deletions beside values, but for one that is the last of all writes: where the last write wins it is what readers get, and
 * without it they would get a value that has lost to it. Of deletions alone one is enough: the others become closed writes, so one that
 * was made since the last round is known for another.
 */
function lasting(siblings: readonly Sibling[]): readonly Sibling[] {
  if (!siblings.some(({ deleted }) => deleted)) return siblings;
  const lastMs = Math.max(...siblings.map(({ writtenAtMs }) => writtenAtMs));
  const lasts = siblings.filter(({ deleted, writtenAtMs }) => !deleted || writtenAtMs === lastMs);
  return lasts.every(({ deleted }) => deleted) ? lasts.slice(0, 1) : lasts;
}

import { must } from '../assert.ts';
import { HISTORY_BYTES_MAX } from '../protocol/limits.ts';
import { type Actor, compareDots, type Dot } from './dot.ts';
import { emptyHistory, hasDot, union } from './history.ts';
import {
  isAmong,
  type KeyState,
  mergePruneMarks,
  stateOfOnly,
  type Sibling,
  sortedIds,
  WRITE_ID_BYTES,
  type WriteId,
} from './key-state.ts';
import { headSize } from './state-codec.ts';

/**
 * One part of a state that is too large for a frame (rule 3).
 *
 * A part cannot simply carry the history minus the dots of the omitted siblings. Suppose an omitted sibling K
 * superseded X, which the receiver has acknowledged. K's dot is removed and X's stays, so the receiver drops
 * X without having K. If the part with K is lost and the sender's disk dies, X is gone although no surviving
 * write superseded it.
 *
 * So every part but the last carries only its siblings and their dots, and supersedes nothing. The last part
 * carries the whole history, and a receiver merges it only after the siblings of the other parts have
 * arrived. A history that is too large for one part is split as well, and each of its parts has the same
 * precondition.
 */
export interface StatePart {
  readonly state: KeyState;
  /** The dots of the earlier parts, which the receiver must have seen. Empty for a state in one part. */
  readonly requires: readonly Dot[];
  /** The bytes that `state` was decoded from, if they are at hand. A replica may store them as they are. */
  readonly encoded?: Uint8Array;
}

/**
 * Splits a state into parts of at most `maxBytes` each, `requires` included. A sibling is never split, so a
 * part with one sibling may be larger. If the history and superseded ids exceed `headBytesMax`, they are
 * split too.
 */
export function partsOf(
  state: KeyState,
  maxBytes: number,
  headBytesMax = HISTORY_BYTES_MAX,
): readonly StatePart[] {
  const { siblings } = state;
  if (bytesAtMost(state) <= maxBytes) return [{ state, requires: [] }];
  const wholeHeadBytes = headSize(state);
  const bytes = siblings.reduce((sum, { body }) => sum + body.length, wholeHeadBytes);
  if (bytes <= maxBytes) return [{ state, requires: [] }];
  // After splitting, each dot may be encoded again: as a range of its own, or in the last part's `requires`.
  const headBytes = siblings.reduce((sum, { dots }) => sum + dotsBytes(dots), wholeHeadBytes);
  if (headBytes > headBytesMax) return splitWithHead(state, maxBytes);
  if (siblings.length <= 1) return [{ state, requires: [] }];
  const groups = groupSiblings(siblings, headBytes, maxBytes);
  const last = must(groups.pop(), 'there is always a group');
  return [
    ...groups.map((group) => ({ state: stateOfOnly(group), requires: [] })),
    { state: { ...state, siblings: last }, requires: dotsOf(groups.flat()) },
  ];
}

/**
 * Emits all siblings first, then the history and superseded ids in pieces. Each piece requires all the
 * siblings, so it is a valid state that knows only part of what they superseded. The receiver never drops a
 * write without having its successor, and nothing is acknowledged until all parts are merged.
 */
function splitWithHead(state: KeyState, maxBytes: number): readonly StatePart[] {
  const groups = groupSiblings(state.siblings, PART_HEAD_BYTES, maxBytes, headOfSibling);
  const requires = dotsOf(state.siblings);
  const rest = splitHead(state, Math.max(maxBytes / 4, maxBytes - PART_HEAD_BYTES - dotsBytes(requires)));
  return [
    ...groups.flatMap((group) => (group.length === 0 ? [] : [{ state: stateOfOnly(group), requires: [] }])),
    ...rest.map((part) => ({ state: part, requires })),
  ];
}

/**
 * Splits the history and superseded ids into pieces of about `maxBytes`, each with at least one range or id.
 */
function splitHead({ history, supersededIds, pruned }: KeyState, maxBytes: number): readonly KeyState[] {
  const pieces: KeyState[] = [];
  let actors: Actor[] = [];
  let ranges: number[][] = [];
  let ids: WriteId[] = [];
  let bytes = 0;
  const flush = () => {
    const agedIds = ids.filter((writeId) => pruned !== undefined && isAmong(pruned.agedIds, writeId));
    pieces.push({
      siblings: [],
      history: { actors, ranges },
      supersededIds: ids,
      pruned: pruned && { at: pruned.at, agedIds },
    });
    [actors, ranges, ids, bytes] = [[], [], [], 0];
  };
  const makeRoom = (extraBytes: number) => {
    if (bytes > 0 && bytes + extraBytes > maxBytes) flush();
  };
  history.actors.forEach((actor, i) => {
    const actorRanges = must(history.ranges[i], 'every actor has ranges');
    for (let k = 0; k < actorRanges.length; k += 2) {
      makeRoom(actor.length + ACTOR_BYTES + RANGE_BYTES);
      if (actors.at(-1) !== actor) {
        actors.push(actor);
        ranges.push([]);
        bytes += actor.length + ACTOR_BYTES;
      }
      bytes += RANGE_BYTES;
      ranges.at(-1)?.push(...actorRanges.slice(k, k + 2));
    }
  });
  for (const writeId of supersededIds) {
    makeRoom(SUPERSEDED_ID_BYTES);
    bytes += SUPERSEDED_ID_BYTES;
    ids.push(writeId);
  }
  flush();
  return pieces;
}

/**
 * Groups siblings so that each group, with `headBytes` of overhead, fits `maxBytes` or has a single sibling.
 */
function groupSiblings(
  siblings: readonly Sibling[],
  headBytes: number,
  maxBytes: number,
  extraBytes: (sibling: Sibling) => number = () => 0,
): Sibling[][] {
  const groups: Sibling[][] = [[]];
  let size = headBytes;
  for (const sibling of siblings) {
    const bytes = sibling.body.length + extraBytes(sibling);
    const group = must(groups.at(-1), 'there is always a group');
    if (group.length > 0 && size + bytes > maxBytes) {
      groups.push([sibling]);
      size = headBytes + bytes;
    } else {
      group.push(sibling);
      size += bytes;
    }
  }
  return groups;
}

function dotsOf(siblings: readonly Sibling[]): readonly Dot[] {
  return siblings.flatMap(({ dots }) => dots).toSorted(compareDots);
}

/** Returns a sibling's overhead. Its dots count twice: in the history and in its own head. */
function headOfSibling({ dots }: Sibling): number {
  return 2 * dotsBytes(dots) + SIBLING_HEAD_BYTES;
}

/**
 * Returns whether merging the last part proves that all were merged, since it is refused without the earlier
 * ones.
 */
export function lastPartProvesAll(parts: readonly StatePart[]): boolean {
  return parts.length === 1 || parts.filter(({ requires }) => requires.length > 0).length === 1;
}

/** Returns an upper bound on the encoded size, so that a small state need not be encoded to measure it. */
function bytesAtMost({ siblings, history, supersededIds }: KeyState): number {
  return (
    PART_HEAD_BYTES +
    history.actors.reduce(
      (sum, actor, i) => sum + actor.length + ACTOR_BYTES + 8 * (history.ranges[i]?.length ?? 0),
      0,
    ) +
    supersededIds.length * SUPERSEDED_ID_BYTES +
    siblings.reduce((sum, { dots, body }) => sum + SIBLING_HEAD_BYTES + 12 * dots.length + body.length, 0)
  );
}

/** Returns an upper bound on the encoded dots: an actor with its length, and a counter, for each. */
export function dotsBytes(dots: readonly Dot[]): number {
  return dots.reduce((sum, { actor }) => sum + actor.length + 9, 0);
}

/** Upper bound on an actor's overhead: the length of its name and its number of ranges. */
const ACTOR_BYTES = 1 + 4;
const RANGE_BYTES = 2 * 8;
/** Upper bound for a superseded id: the id, and its index in the prune mark. */
const SUPERSEDED_ID_BYTES = WRITE_ID_BYTES + 3;
/** Upper bound for id, flags, dot count, time, checksum and body length. */
const SIBLING_HEAD_BYTES = WRITE_ID_BYTES + 1 + 2 + 8 + 4 + 4;
/**
 * Upper bound for the version, the counts of actors, superseded ids, aged ids and siblings, and the reap
 * epoch.
 */
const PART_HEAD_BYTES = 1 + 4 * 4 + 8;

/** Reassembles a state from all its parts, given in order. */
export function assemble(parts: readonly KeyState[]): KeyState {
  const [first] = parts;
  if (parts.length === 1 && first !== undefined) return first;
  const siblings = parts.flatMap((part) => part.siblings);
  return {
    siblings: siblings.toSorted((a, b) => (a.writeId < b.writeId ? -1 : 1)),
    history: parts.reduceRight((history, part) => union(history, part.history), emptyHistory),
    supersededIds: sortedIds(parts.flatMap((part) => part.supersededIds)),
    pruned: parts.reduce<KeyState['pruned']>(
      (pruned, part) => mergePruneMarks(pruned, part.pruned),
      undefined,
    ),
  };
}

/**
 * Returns the state that a receiver holding `own` may merge for this part, or undefined if the receiver has
 * not seen the required dots. A required sibling that the receiver holds is added, with only the required
 * dots, since the sender holds it too. A required sibling that the receiver has seen die stays dead
 * regardless.
 */
export function completePart(own: KeyState, { state, requires }: StatePart): KeyState | undefined {
  if (requires.length === 0) return state;
  if (!requires.every((dot) => hasDot(own.history, dot))) return undefined;
  const carried = new Set(state.siblings.map(({ writeId }) => writeId));
  const required = new Set(requires.map(({ actor, counter }) => `${actor}@${counter}`));
  const assumed = own.siblings.flatMap((sibling) => {
    const dots = sibling.dots.filter(({ actor, counter }) => required.has(`${actor}@${counter}`));
    return dots.length === 0 || carried.has(sibling.writeId) ? [] : [{ ...sibling, dots }];
  });
  return assemble([stateOfOnly(assumed), state]);
}

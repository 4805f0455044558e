import { type SupersededIds, compact, isAmong, isSuperseded, unionOfSorted } from './superseded-ids.ts';
import { type Dot, compareDots } from './dot.ts';
import { mergedTtl, type PackedTtl } from './ttl.ts';
import { covers, emptyHistory, hasDot, type History, historyOf, union } from './history.ts';
import { matchesChecksum } from './value-checksum.ts';
import type { WriteId } from './write-id.ts';

export { isAmong, sortedIds } from './superseded-ids.ts';
export { WRITE_ID_BYTES, type WriteId } from './write-id.ts';

/**
 * A replica's state for one key: its siblings, the exact history of dots it has seen, and the ids of
 * superseded writes.
 *
 *     put X (blind)            {X@a1}              history {a: 1}
 *     put Y (blind)            {X@a1, Y@b1}        history {a: 1, b: 1}
 *     put Z, context {a1,b1}   {Z@a2}              history {a: 1-2, b: 1}
 *     delete, context {..,a2}  {tombstone@a3}      history {a: 1-3, b: 1}
 *
 * Everything that moves data (replication, hinted handoff, read repair, refill, anti-entropy) uses `merge`.
 */
export interface KeyState {
  /** Sorted by write id. */
  readonly siblings: readonly Sibling[];
  readonly history: History;
  /**
   * Sorted ids of superseded writes. They keep a write dead when a duplicate attempt arrives later with
   * another dot.
   */
  readonly supersededIds: SupersededIds;
  /** Set once a reap round has pruned this state (`prune.ts`). */
  readonly pruned?: PruneMark | undefined;
}

export interface PruneMark {
  /**
   * The round's reap epoch. Any dot in a context from an earlier epoch that this state lacks was pruned, not
   * missed.
   */
  readonly at: number;
  /** The sorted superseded ids that were already present in that round. The next round removes them. */
  readonly agedIds: readonly WriteId[];
}

/**
 * One logical write that nothing seen so far supersedes. Its first coordinator fixes all fields but the dots, and a touch changes the TTL.
 */
export interface Sibling {
  readonly writeId: WriteId;
  /** The dots that attempts minted for it, sorted; nearly always one. */
  readonly dots: readonly Dot[];
  /** A tombstone: the write was a delete, and its body is empty. */
  readonly deleted: boolean;
  /**
   * The coordinator's wall clock, in milliseconds since 1970. Expiry and `lww` reads use it; a merge only
   * breaks ties with it.
   */
  readonly writtenAtMs: number;
  /** The time to live, after which the value reads as a tombstone. Undefined if it never expires. */
  readonly packedTtl?: PackedTtl | undefined;
  /** CRC-32 of the body, computed when it enters the cluster (`value-checksum.ts`). */
  readonly check: number;
  /** Content type, metadata and value; replicas never look inside. */
  readonly body: Uint8Array;
}

/** A set of write ids that supports only membership tests. */
export type WriteIds = Pick<ReadonlySet<WriteId>, 'has'>;

/**
 * Builds a {@link WriteIds}. There are nearly always one or two ids, and a list of those is several times
 * faster than a set.
 */
export function idsOf(ids: readonly WriteId[]): WriteIds {
  return ids.length > 8 ? new Set(ids) : new FewIds(ids);
}

class FewIds {
  private readonly ids: readonly WriteId[];

  constructor(ids: readonly WriteId[]) {
    this.ids = ids;
  }

  has(id: WriteId): boolean {
    return this.ids.includes(id);
  }
}

export const emptyState: KeyState = { siblings: [], history: emptyHistory, supersededIds: [] };

/** Returns whether the state is equivalent to having no row at all. */
export function isEmptyState({ siblings, history, supersededIds }: KeyState): boolean {
  return siblings.length === 0 && history.actors.length === 0 && supersededIds.length === 0;
}

export interface MergedState {
  readonly state: KeyState;
  /**
   * The number of dots found under two different writes, or with two different bodies. Either a dot was
   * issued twice (design principle 3) or a disk is corrupt, so the caller raises an alarm. The merge keeps
   * both writes, or the body with the smaller checksum.
   */
  readonly doubleDots: number;
}

/**
 * Returns the least upper bound of two states. It is commutative, associative and idempotent (rule 1).
 *
 * A write survives unless one side has seen it die: that side has one of the write's dots in its history but
 * does not hold it. The id of a dead write is recorded as superseded, unless the write is single-attempt (its
 * coordinator got a dot from the first lead it tried and will never try another). Such a write has no
 * duplicate attempt that could arrive later.
 *
 * If `b` simply {@link replaces} `a`, the result is `b` itself, so a caller that has its encoding can keep that.
 */
export function merge(a: KeyState, b: KeyState, singleAttempt: WriteIds): MergedState {
  return replaces(b, a, singleAttempt) ? { state: b, doubleDots: 0 } : mergeSiblings(a, b, singleAttempt);
}

/**
 * Recognises the ordinary write: one new sibling that has seen all of `old`, and leaves no id to remember.
 * `false` only means that the general merge must decide.
 */
function replaces(next: KeyState, old: KeyState, singleAttempt: WriteIds): boolean {
  if (next.siblings.length !== 1 || old.pruned !== undefined) return false;
  if (next.supersededIds.length > 0 || old.supersededIds.length > 0) return false;
  const { writeId, dots } = next.siblings[0] as Sibling;
  for (const dot of dots) if (hasDot(old.history, dot)) return false;
  for (const sibling of old.siblings)
    if (sibling.writeId === writeId || !singleAttempt.has(sibling.writeId)) return false;
  return covers(next.history, old.history);
}

/** The general case of {@link merge}, which gives the same result without its shortcut. */
export function mergeSiblings(a: KeyState, b: KeyState, singleAttempt: WriteIds): MergedState {
  const history = union(a.history, b.history);
  const alreadySuperseded = unionOfSorted(a.supersededIds, b.supersededIds);
  const newlySuperseded: WriteId[] = [];
  const siblings: Sibling[] = [];
  let doubleDots = 0;
  let i = 0;
  let j = 0;
  while (i < a.siblings.length || j < b.siblings.length) {
    const [left, right] = pair(a.siblings[i], b.siblings[j]);
    if (left !== undefined) i++;
    if (right !== undefined) j++;
    const sibling =
      left === undefined ? (right as Sibling) : right === undefined ? left : joinCopies(left, right);
    const verdictA = sawDie(a, left, sibling);
    const verdictB = sawDie(b, right, sibling);
    doubleDots += verdictA.doubleDots + verdictB.doubleDots + differingBodies(left, right);
    const wasSuperseded = isSuperseded(alreadySuperseded, sibling.writeId);
    if (wasSuperseded || verdictA.died || verdictB.died) {
      if (!wasSuperseded && !singleAttempt.has(sibling.writeId)) newlySuperseded.push(sibling.writeId);
    } else {
      siblings.push(sibling);
    }
  }
  // Siblings are visited in id order, so the newly superseded ids are sorted too.
  const supersededIds = unionOfSorted(alreadySuperseded, newlySuperseded);
  return {
    state: compacted({ siblings, history, supersededIds, pruned: mergePruneMarks(a.pruned, b.pruned) }),
    doubleDots,
  };
}

function compacted(state: KeyState): KeyState {
  const supersededIds = compact(state.supersededIds);
  if (supersededIds === state.supersededIds) return state;
  const { siblings, history, pruned } = state;
  return {
    // A new run covers a sibling only if its writer used one sequence number for two writes.
    siblings: siblings.filter(({ writeId }) => !isSuperseded(supersededIds, writeId)),
    history,
    supersededIds,
    pruned: pruned && { at: pruned.at, agedIds: pruned.agedIds.filter((id) => isAmong(supersededIds, id)) },
  };
}

/**
 * Merges two prune marks. If one replica has not pruned yet, a merge restores what the other removed, until
 * the next round.
 */
export function mergePruneMarks(a: PruneMark | undefined, b: PruneMark | undefined): PruneMark | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return { at: Math.max(a.at, b.at), agedIds: unionOfSorted(a.agedIds, b.agedIds) };
}

/** Picks the write with the lowest id, from the side or sides that hold it. */
function pair(
  left: Sibling | undefined,
  right: Sibling | undefined,
): readonly [Sibling | undefined, Sibling | undefined] {
  if (left === undefined || right === undefined || left.writeId === right.writeId) return [left, right];
  return left.writeId < right.writeId ? [left, undefined] : [undefined, right];
}

/**
 * Joins two copies of one write, keeping the dots of both. One coordinator's attempts are otherwise equal. A
 * client's retry can differ, and every replica must keep the same copy, so the smaller (time, checksum, TTL)
 * wins. The TTL of a touch is merged by itself (rule 33), and an intact body replaces a damaged one (rule 65).
 */
function joinCopies(left: Sibling, right: Sibling): Sibling {
  const kept = prefersLeft(left, right) ? left : right;
  const dots = joinDots(left.dots, right.dots);
  const packedTtl = mergedTtl(kept, kept === left ? right : left);
  const body = kept.deleted ? kept.body : (intactBody(kept.check, left, right) ?? kept.body);
  const isSame = dots.length === kept.dots.length && packedTtl === kept.packedTtl && body === kept.body;
  return isSame ? kept : { ...kept, dots, packedTtl, body };
}

function intactBody(check: number, left: Sibling, right: Sibling): Uint8Array | undefined {
  if (matchesChecksum(left.body, check)) return left.body;
  return matchesChecksum(right.body, check) ? right.body : undefined;
}

function prefersLeft(left: Sibling, right: Sibling): boolean {
  // The tombstone wins: a sweep or a reap round made it from the other copy, which had expired.
  if (left.deleted !== right.deleted) return left.deleted;
  if (left.writtenAtMs !== right.writtenAtMs) return left.writtenAtMs < right.writtenAtMs;
  if (left.check !== right.check) return left.check < right.check;
  return (left.packedTtl ?? 0) <= (right.packedTtl ?? 0);
}

/**
 * Returns 1 if two copies have the same dots but different bodies. A dot is minted for one body and merges
 * keep the smallest, so that means corruption.
 */
function differingBodies(left: Sibling | undefined, right: Sibling | undefined): number {
  if (left === undefined || right === undefined || left.check === right.check) return 0;
  if (left.deleted !== right.deleted) return 0;
  return joinDots(left.dots, right.dots).length === Math.min(left.dots.length, right.dots.length) ? 1 : 0;
}

/** Returns whether this side has seen a dot of the write and no longer holds it. */
function sawDie(
  side: KeyState,
  held: Sibling | undefined,
  write: Sibling,
): { readonly died: boolean; readonly doubleDots: number } {
  let doubleDots = 0;
  for (const dot of write.dots) {
    if (held?.dots.some((own) => compareDots(own, dot) === 0)) continue;
    if (!hasDot(side.history, dot)) continue;
    // A dot held under another write was issued twice. That is no evidence that this write died, so it is
    // kept.
    if (!side.siblings.some((other) => other.dots.some((own) => compareDots(own, dot) === 0))) {
      return { died: true, doubleDots };
    }
    doubleDots++;
  }
  return { died: false, doubleDots };
}

function joinDots(a: readonly Dot[], b: readonly Dot[]): readonly Dot[] {
  const dots = [...a];
  for (const dot of b) if (!a.some((own) => compareDots(own, dot) === 0)) dots.push(dot);
  return dots.length === a.length ? a : dots.toSorted(compareDots);
}

export function findWrite(state: KeyState, writeId: WriteId): Sibling | undefined {
  return state.siblings.find((sibling) => sibling.writeId === writeId);
}

/**
 * Returns whether this exact write is a sibling or a superseded id. Runs do not count, as they have no
 * content fingerprint.
 */
export function knowsWrite(state: KeyState, writeId: WriteId): boolean {
  return findWrite(state, writeId) !== undefined || isAmong(state.supersededIds, writeId);
}

export function hasDamagedValue({ siblings }: KeyState): boolean {
  return siblings.some(isDamaged);
}

/** Returns whether a value fails its checksum. The digest does not show that, because it covers only the heads. */
export function isDamaged({ deleted, body, check }: Sibling): boolean {
  return !deleted && !matchesChecksum(body, check);
}

export function liveSiblings(state: KeyState): readonly Sibling[] {
  return state.siblings.filter((sibling) => !sibling.deleted);
}

/**
 * Returns a state with only these siblings and their dots, which therefore supersedes nothing. A message or
 * response that carries a subset of the siblings may claim no more (design principle 4; `parts.ts` explains
 * why).
 */
export function stateOfOnly(siblings: readonly Sibling[]): KeyState {
  return { siblings, history: historyOf(siblings.flatMap((sibling) => sibling.dots)), supersededIds: [] };
}

import {
  isRun,
  NUMBERED,
  numberOf,
  type SequenceRun,
  runId,
  runOf,
  SEQUENCED,
  sequenceOf,
  settledBelowOf,
  sourceOf,
  type WriteId,
} from './write-id.ts';

/**
 * The sorted ids of a key's superseded writes. A replica needs them to recognise a retry, and to keep a write
 * dead when a duplicate attempt, with another dot, arrives late.
 *
 * The list grows with the number of writers, not of writes, because {@link compact} runs in every merge:
 *
 * - A sequenced writer keeps its newest id, whose fingerprint distinguishes a retry from a reused number. Its
 *   older ids become runs.
 * - A numbered id is dropped as soon as a later id of its issuer promises that it has no second dot.
 *
 * Only the ids of plain `Idempotency-Key`s accumulate, until reap rounds remove them.
 */
export type SupersededIds = readonly WriteId[];

/**
 * Runs kept for one writer. A writer that numbers its writes of a key consecutively needs one. One that skips numbers
 * loses its oldest runs; a late second attempt at such a write then reappears as a sibling, and nothing is lost.
 */
export const RUNS_PER_WRITER_MAX = 8;

/** Compacts sequenced and numbered ids. Returns the same list when there is nothing to compact. */
export function compact(supersededIds: SupersededIds): SupersededIds {
  if (supersededIds.length < 2) return supersededIds;
  const start = lowerBound(supersededIds, SEQUENCED);
  const end = lowerBound(supersededIds, AFTER_MARKERS);
  const kept: WriteId[] = [];
  for (let i = start; i < end;) {
    const source = sourceOf(supersededIds[i] as WriteId);
    const first = i;
    while (supersededIds[i]?.startsWith(source) === true) i++;
    const ids = supersededIds.slice(first, i);
    for (const id of ids.length === 1 ? ids : source[0] === NUMBERED ? unsettled(ids) : asRuns(source, ids))
      kept.push(id);
  }
  const isSame = kept.length === end - start && kept.every((id, i) => id === supersededIds[start + i]);
  return isSame ? supersededIds : supersededIds.slice(0, start).concat(kept, supersededIds.slice(end));
}

const AFTER_MARKERS = '\xf3';

function unsettled(ids: SupersededIds): SupersededIds {
  // An id never settles itself, so the id with the newest promise always stays to carry it.
  const settledBelow = ids.reduce(
    (most, id) => Math.max(most, Math.min(settledBelowOf(id), numberOf(id))),
    0,
  );
  return ids.filter((id) => numberOf(id) >= settledBelow);
}

function asRuns(source: string, ids: SupersededIds): SupersededIds {
  const last = sequenceOf(ids.at(-1) as WriteId);
  const newest = ids.filter((id) => !isRun(id) && sequenceOf(id) === last);
  const older = ids.filter((id) => !newest.includes(id));
  if (older.length === 1 && older.every(isRun)) return ids;
  // From the newest down: ids are sorted by their last number, so a run can only touch the one found before it.
  const runs: SequenceRun[] = [];
  for (const run of older.map(runOf).toReversed()) {
    const above = runs.at(-1);
    if (above === undefined || run.last < above.first - 1) runs.push(run);
    else runs[runs.length - 1] = { first: Math.min(run.first, above.first), last: above.last };
  }
  return [...runs.slice(0, RUNS_PER_WRITER_MAX).map((run) => runId(source, run)), ...newest].toSorted();
}

/** Returns whether the write is known to be superseded, by its own id or by a run. */
export function isSuperseded(supersededIds: SupersededIds, id: WriteId): boolean {
  if (id[0] !== SEQUENCED) return isAmong(supersededIds, id);
  const sequence = sequenceOf(id);
  const covers = ({ first, last }: SequenceRun): boolean => first <= sequence && sequence <= last;
  return idsOfSource(supersededIds, id).some(
    (other) => other === id || (isRun(other) && covers(runOf(other))),
  );
}

/** Returns the superseded ids that share their writer, or their issuer, with this id. */
export function idsOfSource(supersededIds: SupersededIds, id: WriteId): SupersededIds {
  return idsStartingWith(supersededIds, sourceOf(id));
}

export function idsStartingWith(sorted: SupersededIds, prefix: string): SupersededIds {
  const start = lowerBound(sorted, prefix);
  let end = start;
  while (sorted[end]?.startsWith(prefix) === true) end++;
  return sorted.slice(start, end);
}

/** Returns whether a sorted list contains exactly this id. */
export function isAmong(sorted: SupersededIds, id: WriteId): boolean {
  return sorted.length > 0 && sorted[lowerBound(sorted, id)] === id;
}

export function sortedIds(ids: readonly WriteId[]): SupersededIds {
  if (ids.length <= 1) return ids;
  return [...new Set(ids)].toSorted();
}

/** Returns one of the two lists when the other is empty. */
export function unionOfSorted(a: SupersededIds, b: SupersededIds): SupersededIds {
  if (b.length === 0) return a;
  if (a.length === 0) return b;
  const both: WriteId[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    const left = a[i];
    const right = b[j];
    if (right === undefined || (left !== undefined && left <= right)) {
      both.push(left as WriteId);
      i++;
      if (left === right) j++;
    } else {
      both.push(right);
      j++;
    }
  }
  return both;
}

/** Returns the index of the first id that is not below `text`. */
function lowerBound(sorted: SupersededIds, text: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] as WriteId) < text) low = middle + 1;
    else high = middle;
  }
  return low;
}

import { assert } from '../assert.ts';
import { type Reader, type Writer, DecodeError } from '../codec/bytes.ts';
import { type Actor, actorId, type Dot } from './dot.ts';

/**
 * The exact set of dots that a replica has seen for one key: a version vector generalised to ranges, so that
 * gaps ("dot clouds") need no second structure. `{a: [1,7, 9,9]}` has seen a's dots 1 to 7 and 9, but not 8.
 *
 * Exactness makes merging safe. A plain vector that claims 12 also claims 1 to 11, and claiming a dot that
 * was never seen deletes an acknowledged write. A history is immutable. Actors are sorted, and ranges are
 * ascending, disjoint and not adjacent, so that equal sets have equal encodings.
 */
export interface History {
  readonly actors: readonly Actor[];
  /** For each actor its ranges, flattened: first, last, first, last, ... */
  readonly ranges: readonly (readonly number[])[];
}

export const emptyHistory: History = { actors: [], ranges: [] };

export function historyOf(dots: Iterable<Dot>): History {
  let history = emptyHistory;
  for (const dot of dots) history = withDot(history, dot);
  return history;
}

export function hasDot(history: History, dot: Dot): boolean {
  const ranges = rangesOf(history, dot.actor);
  if (ranges === undefined) return false;
  for (let i = 0; i < ranges.length; i += 2) {
    if (dot.counter < (ranges[i] as number)) return false;
    if (dot.counter <= (ranges[i + 1] as number)) return true;
  }
  return false;
}

/** Returns the highest counter seen for an actor, or 0 if there is none. */
export function lastCounter(history: History, actor: Actor): number {
  return rangesOf(history, actor)?.at(-1) ?? 0;
}

export function countDots({ ranges }: History): number {
  let dots = 0;
  for (const actorRanges of ranges) {
    for (let i = 0; i < actorRanges.length; i += 2)
      dots += (actorRanges[i + 1] as number) - (actorRanges[i] as number) + 1;
  }
  return dots;
}

export function withDot(history: History, dot: Dot): History {
  return union(history, { actors: [dot.actor], ranges: [[dot.counter, dot.counter]] });
}

export function union(a: History, b: History): History {
  if (b.actors.length === 0) return a;
  if (a.actors.length === 0) return b;
  // A write adds one dot, usually of an actor that the key already has.
  const known = b.actors.length === 1 ? a.actors.indexOf(b.actors[0] as Actor) : -1;
  if (known >= 0) {
    const ranges = a.ranges.slice();
    ranges[known] = unionRanges(ranges[known] as readonly number[], b.ranges[0] as readonly number[]);
    return { actors: a.actors, ranges };
  }
  const actors: Actor[] = [];
  const ranges: (readonly number[])[] = [];
  let i = 0;
  let j = 0;
  while (i < a.actors.length || j < b.actors.length) {
    const left = a.actors[i];
    const right = b.actors[j];
    if (right === undefined || (left !== undefined && left < right)) {
      actors.push(left as Actor);
      ranges.push(a.ranges[i++] as readonly number[]);
    } else if (left === undefined || right < left) {
      actors.push(right);
      ranges.push(b.ranges[j++] as readonly number[]);
    } else {
      actors.push(left);
      ranges.push(unionRanges(a.ranges[i++] as readonly number[], b.ranges[j++] as readonly number[]));
    }
  }
  return { actors, ranges };
}

/** Returns the dots that are in both histories. */
export function intersection(a: History, b: History): History {
  const actors: Actor[] = [];
  const ranges: (readonly number[])[] = [];
  for (const [i, actor] of a.actors.entries()) {
    const both = intersectRanges(a.ranges[i] ?? [], rangesOf(b, actor) ?? []);
    if (both.length === 0) continue;
    actors.push(actor);
    ranges.push(both);
  }
  return { actors, ranges };
}

/** Returns whether every dot of `b` is in `a`. */
export function covers(a: History, b: History): boolean {
  for (let i = 0; i < b.actors.length; i++) {
    const have = rangesOf(a, b.actors[i] as Actor);
    if (have === undefined || !rangesCover(have, b.ranges[i] as readonly number[])) return false;
  }
  return true;
}

export function sameHistory(a: History, b: History): boolean {
  return (
    a.actors.length === b.actors.length &&
    a.actors.every((actor, i) => {
      const left = a.ranges[i] as readonly number[];
      const right = b.ranges[i] as readonly number[];
      return actor === b.actors[i] && left.length === right.length && left.every((n, k) => n === right[k]);
    })
  );
}

/**
 * Estimates the size of {@link writeHistory}'s output. The estimate is an upper bound for counters below
 * 2^21.
 */
export function historyBytes({ actors, ranges }: History): number {
  return actors.reduce((sum, actor, i) => sum + actor.length + 2 + 3 * (ranges[i]?.length ?? 0), 1);
}

export function writeHistory(writer: Writer, history: History): void {
  writer.varint(history.actors.length);
  for (let i = 0; i < history.actors.length; i++) {
    actorId.write(writer, history.actors[i] as Actor);
    const ranges = history.ranges[i] as readonly number[];
    writer.varint(ranges.length / 2);
    let after = 0;
    for (let k = 0; k < ranges.length; k += 2) {
      const first = ranges[k] as number;
      const last = ranges[k + 1] as number;
      writer.varint(first - after);
      writer.varint(last - first);
      after = last;
    }
  }
}

export function readHistory(reader: Reader): History {
  const n = reader.count(4);
  // Allocate at the final size: V8 reserves 17 elements on the first push to an empty array.
  const actors = new Array<Actor>(n);
  const ranges = new Array<readonly number[]>(n);
  for (let i = 0; i < n; i++) {
    const actor = actorId.read(reader);
    if (i > 0 && actor <= (actors[i - 1] as Actor)) throw new DecodeError('actors out of order');
    const count = reader.count(2);
    if (count === 0) throw new DecodeError('an actor without dots');
    const actorRanges = new Array<number>(2 * count);
    let after = 0;
    for (let k = 0; k < count; k++) {
      // The first range starts at 1 or later. A later range must leave a gap, or the two would be one range.
      const gap = reader.varint();
      if (gap < (k === 0 ? 1 : 2)) throw new DecodeError('ranges not canonical');
      const first = after + gap;
      const last = first + reader.varint();
      if (last > Number.MAX_SAFE_INTEGER) throw new DecodeError('counter above 2^53-1');
      actorRanges[2 * k] = first;
      actorRanges[2 * k + 1] = last;
      after = last;
    }
    actors[i] = actor;
    ranges[i] = actorRanges;
  }
  return { actors, ranges };
}

function rangesOf(history: History, actor: Actor): readonly number[] | undefined {
  const i = history.actors.indexOf(actor);
  return i < 0 ? undefined : history.ranges[i];
}

function unionRanges(a: readonly number[], b: readonly number[]): readonly number[] {
  const merged: number[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    const fromA = j >= b.length || (i < a.length && (a[i] as number) <= (b[j] as number));
    const first = (fromA ? a[i] : b[j]) as number;
    const last = (fromA ? a[i + 1] : b[j + 1]) as number;
    if (fromA) i += 2;
    else j += 2;
    const end = merged.length - 1;
    if (end > 0 && first <= (merged[end] as number) + 1) {
      merged[end] = Math.max(merged[end] as number, last);
    } else {
      merged.push(first, last);
    }
  }
  assert(merged.length > 0, 'an actor in a history has at least one dot');
  return merged;
}

function intersectRanges(a: readonly number[], b: readonly number[]): readonly number[] {
  const both: number[] = [];
  for (let i = 0; i < a.length; i += 2) {
    for (let j = 0; j < b.length; j += 2) {
      const first = Math.max(a[i] as number, b[j] as number);
      const last = Math.min(a[i + 1] as number, b[j + 1] as number);
      if (first <= last) both.push(first, last);
    }
  }
  return both;
}

function rangesCover(have: readonly number[], wanted: readonly number[]): boolean {
  let i = 0;
  for (let k = 0; k < wanted.length; k += 2) {
    const first = wanted[k] as number;
    const last = wanted[k + 1] as number;
    while (i < have.length && (have[i + 1] as number) < first) i += 2;
    if (i >= have.length || (have[i] as number) > first || (have[i + 1] as number) < last) return false;
  }
  return true;
}

import { countDots } from '@circlet/shared/causality/history.ts';
import type { Words128 } from '@circlet/shared/hash/md5.ts';
import { xor } from '@circlet/shared/merkle/hash.ts';
import { prefixesOf, type Range } from '@circlet/shared/merkle/range.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import { decodeRow, stateOf } from '../store/row.ts';
import { partsOfRow } from './state-parts.ts';
import {
  cursorAfter,
  type Entry,
  justBefore,
  type ScanLimits,
  type ScanResult,
  type Store,
} from '../store/store.ts';
import { hashOf } from '../anti-entropy/trees.ts';

/** A position on the ring with the rows stored there, nearly always one. */
export interface RowGroup {
  readonly prefix: number;
  readonly hash: Words128;
  readonly entries: readonly Entry[];
}

/**
 * The first positions of a range that hold rows. `reached` is where the next scan starts, or the end of the
 * range.
 */
export interface ScannedRange {
  readonly positions: readonly RowGroup[];
  readonly reached: number;
}

/** Returns the first rows of a range. */
export function rowsIn(
  store: Store,
  range: Range,
  vnodes: number,
  limits: Omit<ScanLimits, 'end'>,
): ScanResult {
  const [first, end] = prefixesOf(range, vnodes);
  return store.scanWithin('rows', justBefore(first), { ...limits, end });
}

/** Scans from `first` up to about the limits. Every returned position has all its rows. */
export function scanRange(
  store: Store,
  first: number,
  end: number,
  limits: { readonly entries: number; readonly bytes: number },
): ScannedRange {
  const found = store.scanWithin('rows', justBefore(first), { ...limits, end });
  const { entries } = found;
  const last = cursorAfter(found);
  if (last === undefined) return { positions: groupByPosition(entries), reached: end };
  // The scan stopped at a row, and its position may hold more.
  const next = last.prefix + 1;
  const rest = store.scan('rows', last, ROWS_MAX, next);
  return { positions: groupByPosition([...entries, ...rest]), reached: next };
}

/** Returns all rows at a position. A peer would treat any row that is left out as absent. */
export function rowsAt(store: Store, prefix: number): readonly Entry[] {
  return store.rowsAt?.(prefix) ?? store.scan('rows', justBefore(prefix), ROWS_MAX, prefix + 1);
}

export function groupByPosition(rows: readonly Entry[]): readonly RowGroup[] {
  const positions: { prefix: number; hash: Words128; entries: Entry[] }[] = [];
  for (const entry of rows) {
    const { prefix } = entry.at;
    const last = positions.at(-1);
    if (last?.prefix === prefix) {
      last.hash = xor(last.hash, hashOf(entry));
      last.entries.push(entry);
    } else {
      positions.push({ prefix, hash: hashOf(entry), entries: [entry] });
    }
  }
  return positions;
}

/** Returns the number of dots in the histories at a position, modulo 256. */
export function dotsIn({ entries }: RowGroup): number {
  let dots = 0;
  for (const entry of entries) {
    if (entry.kind === 'found') dots += countDots(stateOf(decodeRow(entry.value)).history);
  }
  return dots % 256;
}

/** Encodes rows for sending. A corrupt row is never copied. */
export function partsOfEntries(entries: readonly Entry[]): readonly WireStatePart[] {
  return entries.flatMap((entry) =>
    entry.kind === 'corrupt' ? [] : partsOfRow(entry.at.key, decodeRow(entry.value)),
  );
}

const ROWS_MAX = 2 ** 31;

import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { shortHash } from '@circlet/shared/merkle/hash.ts';
import { childOf, FANOUT, prefixesOf, rangeOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { RefillRequest } from '@circlet/shared/protocol/refill.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Budget } from '../transfer/budget.ts';
import { partsOfEntries, scanRange } from '../transfer/positions.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { inFrames, partBytes } from '../transfer/state-parts.ts';
import type { Store } from '../store/store.ts';

/** What an owner goes by that is asked. */
export interface Asked {
  readonly store: Store;
  readonly trees: Trees;
  readonly vnodes: number;
  readonly budget: Budget;
  readonly bytesPerSecond: number;
}

/** What the schema cannot say: both keep rows of the vnode, and the stretch lies in it. */
export function checkRefillAsk(ring: Ring, name: string, from: string, ask: RefillRequest): void {
  const { vnode, first, end } = ask;
  const isShared = vnode < ring.vnodes && ring.slotOf(vnode, name) >= 0 && ring.slotOf(vnode, from) >= 0;
  if (!isShared) throw new DecodeError('a vnode that is not shared');
  const [least, most] = prefixesOf(wholeVnode(vnode), ring.vnodes);
  if (first < least || first >= most || end < first || end > most)
    throw new DecodeError('a stretch outside its vnode');
}

/** What an owner says: everything that the asking pod lacks, from the beginning of the stretch as far as a few frames go. */
export function tellForRefill(
  { store, trees, vnodes, budget, bytesPerSecond }: Asked,
  { id, vnode, first, end, rows, parts }: RefillRequest,
): readonly MessageOf<'refillResponse'>[] {
  const have = new Map(rows.map(({ offset, hash }) => [first + offset, hash]));
  const entries: WireStatePart[] = [];
  let bytes = 0;
  let reached = behindEqual(trees, vnodes, vnode, parts, first);
  if (reached < end) {
    const stretch = scanRange(store, reached, end, { entries: ROWS_READ_MAX, bytes: BYTES_READ_MAX });
    ({ reached } = stretch);
    const bytesMax = Math.min(BYTES_MAX, bytesPerSecond / STRETCHES_PER_SECOND);
    for (const { prefix, hash, entries: of } of stretch.positions) {
      budget.read(of);
      if (bytes > bytesMax) {
        reached = prefix;
        break;
      }
      if (have.get(prefix) === shortHash(hash)) continue;
      for (const part of partsOfEntries(of)) {
        entries.push(part);
        bytes += partBytes(part);
      }
    }
    reached = behindEqual(trees, vnodes, vnode, parts, reached);
  }
  budget.bytes -= bytes;
  const frames = inFrames(entries);
  return frames.map((each, page) => ({
    kind: 'refillResponse',
    id,
    page,
    pages: frames.length,
    reached,
    entries: each,
  }));
}

/** Of the parts of a vnode; none while its rows are counted. */
export function partHashes(trees: Trees, vnode: number): readonly string[] {
  if (!trees.isBuilt(vnode)) return [];
  return Array.from({ length: FANOUT }, (_, i) => shortHash(trees.hash(childOf(wholeVnode(vnode), i))));
}

/** From there on, behind all parts in which the asking pod has the same as this one. */
function behindEqual(
  trees: Trees,
  vnodes: number,
  vnode: number,
  theirs: readonly string[],
  from: number,
): number {
  const ours = partHashes(trees, vnode);
  let at = from;
  for (;;) {
    const part = rangeOf(at, 1, vnodes);
    const hash = part.vnode === vnode ? ours[part.index] : undefined;
    if (hash === undefined || hash !== theirs[part.index]) return at;
    [, at] = prefixesOf(part, vnodes);
  }
}

const BYTES_MAX = 128 * 1024;
/** Small steps where the pace is slow: what a step brings comes all at once. */
const STRETCHES_PER_SECOND = 32;
const ROWS_READ_MAX = 512;
/** A few times what is told: rows that the asking pod has already are read and not told. */
export const BYTES_READ_MAX = 4 * BYTES_MAX;

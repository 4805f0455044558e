import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { LEAVES } from '@circlet/shared/merkle/tree.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import {
  type Entry,
  type Locator,
  RING_END,
  type ScanLimits,
  type ScanResult,
  type Store,
} from '@circlet/storage/core/store/store.ts';

export const FILLER_BUCKET = 'filler';
const FILLER_KEY = fullKey(Buffer.from(FILLER_BUCKET), Buffer.from('filler'));

/**
 * Rows that a scan makes up as it passes, so that a store stands for millions of rows without their memory. All have
 * one key and one value, so they cannot be listed, changed or moved to another node.
 *
 * Each leaf has one row of its own, and others whose hashes cancel. So the Merkle trees do not depend on
 * `rowsPerLeaf`, and a node can build them from one row for each leaf.
 */
export class Filler {
  readonly rows: number;
  private readonly value: Uint8Array;
  private readonly leaves: ReadonlySet<number>;
  private readonly leafWidth: number;
  private readonly offsets: readonly number[];

  /** `leaves` are numbered across the whole ring. */
  constructor(value: Uint8Array, vnodes: number, leaves: Iterable<number>, rowsPerLeaf: number) {
    this.value = value;
    this.leaves = new Set(leaves);
    this.leafWidth = RING_END / vnodes / LEAVES;
    this.offsets = cancellingOffsets(rowsPerLeaf - 1, this.leafWidth);
    this.rows = this.leaves.size * (this.offsets.length + 1);
  }

  /** Returns the value, if a scan has made up this locator. */
  valueAt({ prefix, key }: Locator): Uint8Array | undefined {
    if (!equalBytes(key, FILLER_KEY)) return undefined;
    return this.prefixes(prefix - 1, prefix + 1).next().done === true ? undefined : this.value;
  }

  /** Scans the rows of `store` together with the filler. */
  scanWithin(store: Store, after: Locator | undefined, limits: ScanLimits): ScanResult {
    const made: Entry[] = [];
    let end = limits.end ?? RING_END;
    for (const prefix of this.prefixes(after?.prefix ?? -1, end)) {
      made.push({ kind: 'found', at: { prefix, key: FILLER_KEY }, value: this.value });
      if (made.length < limits.entries && made.length * this.value.length < limits.bytes) continue;
      end = prefix;
      break;
    }
    const stored = store.scanWithin('rows', after, { ...limits, end }).entries;
    const entries = [...made, ...stored].toSorted((a, b) => a.at.prefix - b.at.prefix);
    let bytes = 0;
    for (const [i, entry] of entries.entries()) {
      if (entry.kind === 'found') bytes += entry.value.length;
      if (i + 1 >= limits.entries || bytes >= limits.bytes)
        return { entries: entries.slice(0, i + 1), isAll: false };
    }
    return { entries, isAll: true };
  }

  private *prefixes(after: number, end: number): Generator<number> {
    const { leafWidth, offsets } = this;
    for (let leaf = Math.floor((after + 1) / leafWidth); leaf * leafWidth < end; leaf++) {
      if (!this.leaves.has(leaf)) continue;
      const first = leaf * leafWidth;
      // Rows at the same offset in each leaf would cancel in the levels above.
      const own = first + (new Prng(leaf).u32() % OWN_OFFSETS);
      if (own > after && own < end) yield own;
      for (let i = firstAbove(offsets, after - first); i < offsets.length; i++) {
        const prefix = first + (offsets[i] as number);
        if (prefix >= end) return;
        yield prefix;
      }
    }
  }
}

/** A leaf's own row lies within so many positions of its start, and the others lie beyond. */
const OWN_OFFSETS = 2 ** 16;

/** Returns about `count` offsets in ascending order. Their number is even, and their XOR is 0. */
function cancellingOffsets(count: number, width: number): readonly number[] {
  if (count < 4) return [];
  const random = new Prng(count);
  for (;;) {
    const offsets = Array.from({ length: 2 * Math.round(count / 2) - 1 }, () =>
      Math.floor(random.next() * width),
    );
    offsets.push(Number(offsets.reduce((sum, each) => sum ^ BigInt(each), 0n)));
    const usable = new Set(offsets.filter((offset) => offset >= OWN_OFFSETS));
    if (usable.size === offsets.length) return offsets.toSorted((a, b) => a - b);
  }
}

function firstAbove(sorted: readonly number[], value: number): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] as number) > value) high = middle;
    else low = middle + 1;
  }
  return low;
}

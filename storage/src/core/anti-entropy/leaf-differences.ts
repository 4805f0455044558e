import type { Range } from '@circlet/shared/merkle/range.ts';
import { LEAVES } from '@circlet/shared/merkle/tree.ts';

/**
 * Tells a lasting difference in a leaf from a write in flight, without reading a row. A write that reaches both owners
 * changes both hashes alike. So if one owner lacks a row, the XOR of the two hashes is the same in the next round.
 */
export class LeafDifferences {
  /** By peer and vnode, for the vnodes that have differed in this round or the last. */
  private readonly current = new Map<string, Round>();
  private readonly last = new Map<string, Round | undefined>();

  beginRound(peer: string, vnode: number): void {
    const key = `${peer} ${vnode}`;
    this.last.set(key, this.current.get(key));
    this.current.delete(key);
  }

  /** Records that the short hashes of a leaf differ, and returns whether to read its rows. */
  isLasting(peer: string, { vnode, index }: Range, ours: string, theirs: string): boolean {
    const key = `${peer} ${vnode}`;
    const last = this.last.get(key);
    const current = this.current.getOrInsertComputed(key, () => ({
      xors: new Int32Array(LEAVES),
      streaks: new Uint8Array(LEAVES),
    }));
    let xor = 0;
    for (let i = 0; i < 4; i++) xor = (xor << 8) | (ours.charCodeAt(i) ^ theirs.charCodeAt(i));
    current.xors[index] = xor;
    current.streaks[index] = ((last?.streaks[index] ?? 0) + 1) % STREAK_MAX;
    return last?.xors[index] === xor || current.streaks[index] === 0;
  }
}

interface Round {
  readonly xors: Int32Array;
  /** In how many rounds in a row each leaf has differed. */
  readonly streaks: Uint8Array;
}

/** A busy key has a write in flight in every round, and must not hide its neighbours for good. */
const STREAK_MAX = 8;

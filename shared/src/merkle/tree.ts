import type { Words128 } from '../hash/md5.ts';
import { isEmptyHash } from './hash.ts';
import { FANOUT } from './range.ts';

/** The levels kept in memory below the root. Deeper ones are computed from the rows on demand. */
export const TREE_DEPTH = 2;
export const LEAVES = FANOUT ** TREE_DEPTH;
/** Where each level begins among the nodes. */
const LEVEL_AT = [0, 1, 1 + FANOUT] as const;
const NODES = 1 + FANOUT + LEAVES;

/**
 * The Merkle tree of one vnode, updated by each write. At 4 kB each, 256 vnodes take a megabyte. With a
 * million keys a leaf covers 15, so finding a difference scans 15 rows instead of the whole vnode.
 */
export class MerkleTree {
  private readonly words = new Int32Array(NODES * 4);

  /** Adds a row to a leaf, or removes it: XOR is its own inverse. */
  toggle(leaf: number, row: Words128): void {
    this.add(LEVEL_AT[2] + leaf, row);
    this.add(LEVEL_AT[1] + Math.floor(leaf / FANOUT), row);
    this.add(LEVEL_AT[0], row);
  }

  /** Returns the hash of node `index` at a level from 0 to {@link TREE_DEPTH}. */
  hash(level: number, index: number): Words128 {
    const at = 4 * ((LEVEL_AT[level] as number) + index);
    const { words } = this;
    return [words[at] as number, words[at + 1] as number, words[at + 2] as number, words[at + 3] as number];
  }

  /** Counts the non-empty leaves below a node, a lower bound on its rows. */
  leavesWithRows(level: number, index: number): number {
    const width = FANOUT ** (TREE_DEPTH - level);
    let found = 0;
    for (let leaf = index * width; leaf < (index + 1) * width; leaf++) {
      if (!isEmptyHash(this.hash(TREE_DEPTH, leaf))) found++;
    }
    return found;
  }

  private add(node: number, row: Words128): void {
    const at = 4 * node;
    for (let i = 0; i < 4; i++) (this.words[at + i] as number) ^= row[i] as number;
  }
}

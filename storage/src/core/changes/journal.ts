import { assert } from '@circlet/shared/assert.ts';
import { fromLatin1 } from '@circlet/shared/codec/bytes.ts';
import { CHANGED_KEYS_MAX, type ChangedKey } from '@circlet/shared/protocol/coordinator-node/changes.ts';

/** One key, or all keys with a prefix, as a binary string. */
export interface WatchedRange {
  readonly key: string;
  readonly isPrefix: boolean;
}

interface Entry {
  readonly stamp: number;
  readonly key: string;
  readonly digest: string;
}

/** The latest row writes, in memory and in order of their stamps. With it, a watch that keeps up needs no scan. */
export class Journal {
  private readonly entriesMax: number;
  /** Their stamps grow strictly, and are all above `from`. */
  private entries: Entry[] = [];
  /** The total length of the keys in `entries`. */
  private keyBytes = 0;
  /** The journal has every write after this stamp. */
  from: number;

  constructor(from: number, entriesMax = ENTRIES_MAX) {
    this.entriesMax = entriesMax;
    this.from = from;
  }

  add(stamp: number, key: string, digest: string): void {
    assert(stamp > (this.entries.at(-1)?.stamp ?? this.from), 'stamps only grow');
    this.entries.push({ stamp, key, digest });
    this.keyBytes += key.length;
    if (this.entries.length <= this.entriesMax && this.keyBytes <= KEY_BYTES_MAX) return;
    for (const dropped of this.entries.splice(0, Math.ceil(this.entries.length / 4))) {
      this.keyBytes -= dropped.key.length;
      this.from = dropped.stamp;
    }
  }

  /** Returns keys written after a stamp, each with its last digest. `stoppedAt` is set if entries are left. */
  read(range: WatchedRange, after: number): { keys: readonly ChangedKey[]; stoppedAt: number | undefined } {
    const digests = new Map<string, string>();
    let at = this.firstAfter(after);
    const end = Math.min(this.entries.length, at + ENTRIES_PER_READ);
    for (; at < end && digests.size < CHANGED_KEYS_MAX; at++) {
      const { key, digest } = this.entries[at] as Entry;
      if (range.isPrefix ? key.startsWith(range.key) : key === range.key) digests.set(key, digest);
    }
    return {
      keys: Array.from(digests, ([key, digest]) => ({ key: fromLatin1(key), digest })),
      stoppedAt: at < this.entries.length ? this.entries[at - 1]?.stamp : undefined,
    };
  }

  private firstAfter(stamp: number): number {
    let [low, high] = [0, this.entries.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.entries[middle] as Entry).stamp > stamp) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

/** At either limit, the oldest quarter goes. */
const ENTRIES_MAX = 65_536;
const KEY_BYTES_MAX = 8 * 1024 * 1024;
/** A fraction of a millisecond. */
const ENTRIES_PER_READ = 8_192;

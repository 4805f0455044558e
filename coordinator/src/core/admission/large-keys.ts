import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { HEAVY_ROW_BYTES } from '@circlet/shared/protocol/coordinator-node/allowance.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';

/**
 * Caches the sizes of recently used large keys, so that a read can be admitted or refused without a round
 * trip. An entry is only an estimate: storage nodes limit each read to its allowance, and each read corrects
 * the entry.
 */
export class LargeKeys {
  /** In insertion order, so that the oldest entry is evicted first. */
  private readonly sizes = new Map<string, number>();

  bytesOf(key: FullKey): number | undefined {
    return this.sizes.size === 0 ? undefined : this.sizes.get(latin1(key));
  }

  isHeavy(key: FullKey): boolean {
    return (this.bytesOf(key) ?? 0) > HEAVY_ROW_BYTES;
  }

  learn(key: FullKey, bytes: number): void {
    this.sizes.set(latin1(key), bytes);
    for (const oldest of this.sizes.keys()) {
      if (this.sizes.size <= KEYS_MAX) break;
      this.sizes.delete(oldest);
    }
  }

  forget(key: FullKey): void {
    this.sizes.delete(latin1(key));
  }
}

/** 5 MiB with keys of the maximum length. */
const KEYS_MAX = 4_096;

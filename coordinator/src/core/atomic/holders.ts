/**
 * Remembers the keys that an owner other than the preferred lead holds, as it does after a failover. A wrong
 * or missing entry costs one redirect.
 */
export class Holders {
  /** By the ring prefix of the key, oldest first. */
  private readonly nodes = new Map<number, string>();
  /** A lead holds a key for one epoch at most. */
  private epoch = 0;

  of(prefix: number, epoch: number): string | undefined {
    return epoch === this.epoch && this.nodes.size > 0 ? this.nodes.get(prefix) : undefined;
  }

  learn(prefix: number, epoch: number, holder: string, preferred: string): void {
    if (epoch !== this.epoch) this.nodes.clear();
    this.epoch = epoch;
    if (holder === preferred) this.nodes.delete(prefix);
    else this.nodes.set(prefix, holder);
    if (this.nodes.size > KEYS_MAX) this.nodes.delete(this.nodes.keys().next().value as number);
  }
}

/** About 1 MB. */
const KEYS_MAX = 16_384;

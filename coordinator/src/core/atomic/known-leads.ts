/**
 * Remembers the keys that an owner other than the preferred one leads, as happens after a failover or a joint
 * commit. A wrong or missing entry costs one redirect.
 */
export class KnownLeads {
  /** By the ring prefix of the key, oldest first. */
  private readonly nodes = new Map<number, string>();
  /** A node leads a key for one epoch at most. */
  private epoch = 0;

  of(prefix: number, epoch: number): string | undefined {
    return epoch === this.epoch && this.nodes.size > 0 ? this.nodes.get(prefix) : undefined;
  }

  learn(prefix: number, epoch: number, lead: string, preferred: string): void {
    if (epoch !== this.epoch) this.nodes.clear();
    this.epoch = epoch;
    if (lead === preferred) this.nodes.delete(prefix);
    else this.nodes.set(prefix, lead);
    if (this.nodes.size > KEYS_MAX) this.nodes.delete(this.nodes.keys().next().value as number);
  }
}

/** About 1 MB. */
const KEYS_MAX = 16_384;

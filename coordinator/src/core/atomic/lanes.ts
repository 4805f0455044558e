/**
 * Assigns lanes to writes without an Idempotency-Key. A lane is a writer with one request at a time on a key,
 * and so has one receipt there (rule 29). Each write takes the lowest free lane, so a key has as many of this
 * coordinator's receipts as it had concurrent writes, however often it is written.
 */
export class Lanes {
  /** By the ring prefix of the key. Keys that share a prefix only skip some lanes. */
  private readonly taken = new Map<number, boolean[]>();

  take(prefix: number): number {
    const lanes = this.taken.get(prefix);
    if (lanes === undefined) {
      this.taken.set(prefix, [true]);
      return 0;
    }
    const free = lanes.indexOf(false);
    const lane = free < 0 ? lanes.length : free;
    lanes[lane] = true;
    return lane;
  }

  release(prefix: number, lane: number): void {
    const lanes = this.taken.get(prefix) ?? [];
    lanes[lane] = false;
    if (!lanes.includes(true)) this.taken.delete(prefix);
  }
}

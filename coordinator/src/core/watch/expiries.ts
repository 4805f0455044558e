/** Finding the expired keys takes a pass over all, so with more keys than this the passes keep a distance. */
const FEW_KEYS = 64;
const PASS_EVERY_MS = 500;

/** When the keys of a feed must be read again, because an expiry writes nothing (rule 37). Times count from 1970. */
export class Expiries {
  private readonly ends = new Map<string, number>();
  private readonly due = new Set<string>();
  private firstMs = Infinity;
  private passMs = -Infinity;

  /** When `takeDue` may find further keys. */
  get nextMs(): number {
    return this.ends.size > FEW_KEYS ? Math.max(this.firstMs, this.passMs + PASS_EVERY_MS) : this.firstMs;
  }

  get(name: string): number {
    return this.ends.get(name) ?? Infinity;
  }

  set(name: string, endMs: number): void {
    if (endMs === Infinity) this.ends.delete(name);
    else this.ends.set(name, endMs);
    this.firstMs = Math.min(this.firstMs, endMs);
  }

  /** Yields the keys that have expired by `atMs`. Those that the caller leaves stay due. */
  *takeDue(atMs: number): Generator<string> {
    if (atMs >= this.nextMs) this.findDue(atMs);
    for (const name of this.due) {
      this.due.delete(name);
      yield name;
    }
  }

  private findDue(atMs: number): void {
    this.passMs = atMs;
    this.firstMs = Infinity;
    for (const [name, endMs] of this.ends) {
      if (endMs > atMs) this.firstMs = Math.min(this.firstMs, endMs);
      else {
        this.ends.delete(name);
        this.due.add(name);
      }
    }
  }
}

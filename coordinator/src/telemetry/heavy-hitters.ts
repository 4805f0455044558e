/** A total is too low by at most the sum of all weights, divided by this. */
const KEPT = 64;

/**
 * Sums weights by name in bounded memory, as Misra and Gries do. A total is never too high, so a name that is one of
 * millions does not look heavy. Totals are exact while there are few names.
 */
export class HeavyHitters {
  private current = new Map<string, number>();

  get totals(): ReadonlyMap<string, number> {
    return this.current;
  }

  add(name: string, weight: number): void {
    this.current.set(name, (this.current.get(name) ?? 0) + weight);
    if (this.current.size >= 2 * KEPT) this.dropLighterHalf();
  }

  private dropLighterHalf(): void {
    const median = Float64Array.from(this.current.values()).toSorted()[KEPT] ?? 0;
    const heavier = new Map<string, number>();
    for (const [name, total] of this.current) if (total > median) heavier.set(name, total - median);
    this.current = heavier;
  }
}

/** Counts the bytes that concurrent requests hold, against a soft limit. */
export class ByteBudget {
  bytes = 0;
  readonly bytesMax: number;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /**
   * An empty budget has room for any size. Otherwise a request larger than the budget could never be served.
   */
  hasRoom(bytes: number): boolean {
    return this.bytes === 0 || this.bytes + bytes <= this.bytesMax;
  }
}

/** The part of a budget that one request holds. */
export class BudgetShare {
  bytes = 0;
  private readonly budget: ByteBudget;

  constructor(budget: ByteBudget) {
    this.budget = budget;
  }

  /** Returns whether the budget has room for more. It always has if no other request holds any of it. */
  hasRoom(bytes: number): boolean {
    return this.budget.bytes === this.bytes || this.budget.hasRoom(bytes);
  }

  add(bytes: number): void {
    this.bytes += bytes;
    this.budget.bytes += bytes;
  }

  release(): void {
    this.add(-this.bytes);
  }
}

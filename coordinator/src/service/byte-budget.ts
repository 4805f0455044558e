import type { Problem } from './problems.ts';

/** Bytes that many requests hold at once, and the most that they should. */
export class ByteBudget {
  bytes = 0;
  readonly bytesMax: number;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** An empty budget has room for anything, or a request that is larger than it could never be served. */
  hasRoom(bytes: number): boolean {
    return this.bytes === 0 || this.bytes + bytes <= this.bytesMax;
  }
}

/** What one request holds of a budget. */
export class Share {
  bytes = 0;
  private readonly budget: ByteBudget;

  constructor(budget: ByteBudget) {
    this.budget = budget;
  }

  /** Whether the budget has room for more. What this request holds alone is never too much. */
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

export const NO_ROOM_FOR_RESPONSE: Problem = {
  code: 'overloaded',
  detail:
    'This coordinator holds too many bytes of responses that are being built or sent. Ask again after the time in Retry-After.',
  retryAfterMs: 1_000,
};

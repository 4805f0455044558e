/**
 * For how long somebody may be silent who was asked something, in milliseconds. An answer to a question that was given up was not
 * lost, it is late: where a turn takes that long, the next has to be waited for longer. Questions are numbered upwards.
 */
export class Patience {
  ms: number;
  private readonly leastMs: number;
  private readonly mostMs: number;
  /** The first question that was given up since the last answer in time. */
  private givenUp = Number.POSITIVE_INFINITY;

  constructor(leastMs: number, mostMs: number) {
    this.ms = this.leastMs = leastMs;
    this.mostMs = mostMs;
  }

  gaveUp(question: number): void {
    this.givenUp = Math.min(this.givenUp, question);
  }

  /** Something has come of an answer to a question that is not open. */
  late(question: number): void {
    if (question < this.givenUp) return;
    // An answer comes in several pages.
    this.givenUp = question + 1;
    this.ms = Math.min(2 * this.ms, this.mostMs);
  }

  answered(): void {
    this.givenUp = Number.POSITIVE_INFINITY;
    this.ms = Math.max(this.leastMs, 0.75 * this.ms);
  }
}

/**
 * The difference between another pod's monotonic clock and ours, as Cristian's algorithm (1989) measures it: a reading
 * that came back within `rtt` is right to half of it, so the shortest round trip of the recent ones is the best.
 *
 * Deadlines travel in the receiver's clock (protocol.md, rule 15). No law of safety rests on them.
 */
export interface Offset {
  /** Their clock minus ours, milliseconds. */
  readonly offsetMs: number;
  readonly errorMs: number;
}

export class ClockOffset {
  /** Asked for with every request. */
  best: Offset | undefined;
  private samples: Offset[] = [];

  /** True when the clock jumped: it disagrees with all we knew by more than a second beyond the errors. */
  add(sentMs: number, theirMs: number, receivedMs: number): boolean {
    const errorMs = Math.max(0, receivedMs - sentMs) / 2;
    // Their clock is read in whole milliseconds, rounded down.
    const sample = { offsetMs: theirMs + 0.5 - (sentMs + receivedMs) / 2, errorMs: errorMs + 0.5 };
    const best = this.best;
    const jumped =
      best !== undefined &&
      Math.abs(sample.offsetMs - best.offsetMs) > JUMP_MS + sample.errorMs + best.errorMs;
    // A sample that the newest contradicts is from before a jump, or from so long ago that the clocks have drifted.
    this.samples = jumped
      ? []
      : this.samples.filter(
          ({ offsetMs, errorMs: error }) => Math.abs(sample.offsetMs - offsetMs) <= sample.errorMs + error,
        );
    this.samples.push(sample);
    if (this.samples.length > SAMPLES) this.samples.shift();
    this.best = this.samples.reduce((a, b) => (b.errorMs < a.errorMs ? b : a));
    return jumped;
  }

  forget(): void {
    this.samples = [];
    this.best = undefined;
  }
}

const JUMP_MS = 1_000;
/** Ten echoes are ten seconds: long enough to have met a quiet moment, short enough for drift not to matter. */
const SAMPLES = 10;

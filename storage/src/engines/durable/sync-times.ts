/** Below this, the hand-off to another thread costs writes more than it saves reads. */
const SLOW_MS = 1;
/** A fast disk has slow syncs too, when the process waits for a CPU, but rarely this many in a row. */
const SLOW_IN_A_ROW = 8;

/** Tells from the durations of syncs whether they are worth handing to another thread. */
export class SyncTimes {
  private slowInARow = 0;

  get areSlow(): boolean {
    return this.slowInARow >= SLOW_IN_A_ROW;
  }

  /** Call it when a sync ends. */
  record(beganMs: number): void {
    this.slowInARow = performance.now() - beganMs > SLOW_MS ? this.slowInARow + 1 : 0;
  }
}

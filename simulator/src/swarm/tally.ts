import type { ClientStep } from './plan.ts';

/** Counts the clients' operations and responses. */
export class Tally {
  operations = 0;
  /** Successful operations. A repeat of an acknowledged write is not counted again. */
  succeeded = 0;
  /** The counts for operations that were sent during the fault phase. */
  readonly busy = { operations: 0, succeeded: 0, writes: 0, written: 0 };
  readonly answered: Record<string, number> = {};
  private readonly busyMs: number;

  constructor(busyMs: number) {
    this.busyMs = busyMs;
  }

  countOperation(step: ClientStep): void {
    this.operations++;
    if (this.isBusy(step)) this.busy.operations++;
  }

  countSuccess(step: ClientStep): void {
    this.succeeded++;
    if (this.isBusy(step)) this.busy.succeeded++;
  }

  countWrite(step: ClientStep): void {
    if (this.isBusy(step)) this.busy.writes++;
  }

  /**
   * Excludes a write that was refused for a valid, separately checked reason, so that it cannot make the run
   * vacuous.
   */
  countRefused(step: ClientStep): void {
    if (this.isBusy(step)) this.busy.writes--;
  }

  countWritten(step: ClientStep): void {
    this.countSuccess(step);
    if (this.isBusy(step)) this.busy.written++;
  }

  countResponse(name: string): void {
    this.answered[name] = (this.answered[name] ?? 0) + 1;
  }

  /** Returns whether the step was sent during the fault phase. */
  private isBusy({ atMs }: ClientStep): boolean {
    return atMs <= this.busyMs;
  }
}

/** The requests that count against `--requests-max`. The pod and its HTTP server share one. */
export class RequestCount {
  /** Reads and writes that wait for replicas. */
  active = 0;
  /** Requests that the server has received but not started (`node/request-pacer.ts`). */
  queued = 0;
  private readonly max: number;

  constructor(max: number) {
    this.max = max;
  }

  get isFull(): boolean {
    return this.active + this.queued >= this.max;
  }
}

/** The bytes that a node expects in response to its open requests for rows. Hints, refills and repairs share them. */
export class RequestWindow {
  private readonly bytesByJob = new Map<object, number>();

  set(job: object, bytes: number): void {
    if (bytes === 0) this.bytesByJob.delete(job);
    else this.bytesByJob.set(job, bytes);
  }

  /** A job may always have one request, and never adds to more than an equal share, so no job stalls another. */
  hasRoomFor(job: object): boolean {
    const own = this.bytesByJob.get(job);
    const total = [...this.bytesByJob.values()].reduce((sum, bytes) => sum + bytes, 0);
    return own === undefined || Math.max(total, own * this.bytesByJob.size) < WINDOW_BYTES;
  }
}

export const REQUESTS_MAX = 48;
/** Even a request for nothing counts as this much, because the next rows may be large. */
export const REQUEST_BYTES_MIN = 64 * 1024;
/** Enough to keep the receiver busy. More would only queue responses in its memory, and ahead of clients' requests. */
export const WINDOW_BYTES = REQUESTS_MAX * REQUEST_BYTES_MIN;

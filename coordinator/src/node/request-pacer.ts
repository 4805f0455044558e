import type { RequestCount } from '../service/request-count.ts';

/**
 * Keeps iterations of the event loop short when thousands of connections are busy. Left alone, Node begins every request that is
 * ready in one iteration, which then takes a tenth of a second and more. That starves two things:
 *
 * - New connections. Node accepts one in each iteration, so the others wait in the kernel until the load is over. While each
 *   iteration brings another connection, no request is begun, and iterations take microseconds.
 * - Requests that were admitted. They advance by one turn of the machine in each iteration, however many others are refused in it.
 *   So an iteration begins only about as many requests as a turn can finish, and as many of those that will be refused.
 */
export class RequestPacer {
  private readonly count: RequestCount;
  private readonly admitted = new Lane();
  /** Those that arrived when the count was full. They do not wait behind the others for their 429. */
  private readonly surplus = new Lane();
  private hasAccepted = false;
  /** Defined while connections are being accepted. */
  private holdUntilMs: number | undefined;
  private isScheduled = false;

  constructor(count: RequestCount) {
    this.count = count;
  }

  accepted(): void {
    this.hasAccepted = true;
    this.holdUntilMs ??= performance.now() + HOLD_MS_MAX;
    this.schedule();
  }

  pass(begin: () => void): void {
    this.schedule();
    (this.count.isFull ? this.surplus : this.admitted).add(begin, this.holdUntilMs !== undefined);
    this.count.queued = this.admitted.length;
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    setImmediate(this.endIteration);
  }

  private readonly endIteration = (): void => {
    this.isScheduled = false;
    const isHeld = this.hasAccepted && performance.now() < (this.holdUntilMs ?? 0);
    if (!isHeld) {
      // A hold that ran out of time lets everything through: the next connection begins another.
      const most = this.hasAccepted ? WAITING_MAX : REQUESTS_PER_ITERATION;
      this.holdUntilMs = undefined;
      this.admitted.release(most);
      this.count.queued = this.admitted.length;
      this.surplus.release(most);
    }
    this.hasAccepted = false;
    if (isHeld || this.admitted.length + this.surplus.length > 0) this.schedule();
  };
}

/** Requests in the order of their arrival. */
class Lane {
  private readonly waiting: (() => void)[] = [];
  /** In this iteration, without waiting. */
  private begun = 0;

  get length(): number {
    return this.waiting.length;
  }

  add(begin: () => void, isHeld: boolean): void {
    if (!isHeld && this.waiting.length === 0 && this.begun < REQUESTS_PER_ITERATION) {
      this.begun++;
      begin();
    } else if (this.waiting.push(begin) > WAITING_MAX) {
      this.release(WAITING_MAX / 2);
    }
  }

  release(most: number): void {
    this.begun = 0;
    if (this.waiting.length > 0) for (const begin of this.waiting.splice(0, most)) begin();
  }
}

/** A turn handles 512 events, and a put takes four. */
const REQUESTS_PER_ITERATION = 128;
/** Enough to accept a full backlog. Connections that never stop arriving do not keep requests from being served. */
const HOLD_MS_MAX = 1_000;
/** More than there are connections. Only pipelining clients get there, and Node stops reading from those once responses pile up. */
const WAITING_MAX = 8_192;

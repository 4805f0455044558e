import type { Admission } from '../core/admission/admission.ts';

/**
 * Keeps event loop iterations short when thousands of connections are busy. By default, Node starts every
 * ready request in one iteration, which then takes 100 ms or more and starves two things:
 *
 * - New connections. Node accepts one per iteration, so the others wait in the kernel until the load ends.
 *   While every iteration brings a new connection, the pacer starts no request, and iterations take
 *   microseconds.
 * - Admitted requests. They advance by one commit group per iteration, however many other requests are
 *   rejected in it. So an iteration starts only about as many requests as one group can finish, and equally
 *   many that will be rejected.
 */
export class RequestPacer {
  private readonly admission: Admission;
  private readonly admitted = new Queue();
  /**
   * Requests that arrived over the limit. They have their own queue, so that their 429 does not wait behind
   * admitted requests.
   */
  private readonly surplus = new Queue();
  private hasAccepted = false;
  /** Defined while connections are being accepted. */
  private holdUntilMs: number | undefined;
  private isScheduled = false;

  constructor(admission: Admission) {
    this.admission = admission;
  }

  onConnection(): void {
    this.hasAccepted = true;
    this.holdUntilMs ??= performance.now() + HOLD_MS_MAX;
    this.schedule();
  }

  enqueue(begin: () => void): void {
    this.schedule();
    (this.admission.isFull ? this.surplus : this.admitted).add(begin, this.holdUntilMs !== undefined);
    this.admission.queued = this.admitted.length;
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
      // When a hold times out, release all waiting requests, because the next connection starts another hold.
      const most = this.hasAccepted ? WAITING_MAX : REQUESTS_PER_ITERATION;
      this.holdUntilMs = undefined;
      this.admitted.release(most);
      this.admission.queued = this.admitted.length;
      this.surplus.release(most);
    }
    this.hasAccepted = false;
    if (isHeld || this.admitted.length + this.surplus.length > 0) this.schedule();
  };
}

/** A queue of requests in arrival order. */
class Queue {
  private readonly waiting: (() => void)[] = [];
  /** Requests started without waiting in this iteration. */
  private started = 0;

  get length(): number {
    return this.waiting.length;
  }

  add(begin: () => void, isHeld: boolean): void {
    if (!isHeld && this.waiting.length === 0 && this.started < REQUESTS_PER_ITERATION) {
      this.started++;
      begin();
    } else if (this.waiting.push(begin) > WAITING_MAX) {
      this.release(WAITING_MAX / 2);
    }
  }

  release(most: number): void {
    this.started = 0;
    if (this.waiting.length > 0) for (const begin of this.waiting.splice(0, most)) begin();
  }
}

/** A commit group handles 512 events, and a put takes four. */
const REQUESTS_PER_ITERATION = 128;
/** Long enough to accept a full backlog, yet an endless stream of connections cannot block requests. */
const HOLD_MS_MAX = 1_000;
/** Twice the default number of connections. Each has one request here at most, which stays if its client leaves. */
const WAITING_MAX = 8_192;

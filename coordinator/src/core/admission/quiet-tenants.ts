import type { Ticket } from './admission.ts';

/** So few that they make no queue, and that a flood over many buckets gains nothing. */
const RUNNING_MAX = 8;
const WEIGHT_MAX = 8;
/** An application that sends two requests a second finds the queues short each time. */
const HOLD_MS = 500;

/**
 * Keeps a quiet application fast beside a flood (rule 58).
 *
 * Its turn comes at once anyway, but it would then wait at the nodes behind a full window of the flood. So the only request of
 * a tenant passes the windows, and they stay short for a while, because another such request is likely to follow. That costs the
 * flood some throughput, which it has again when it is alone.
 */
export class QuietTenants {
  private running = 0;
  private shortUntilMs = Number.NEGATIVE_INFINITY;
  private crowdedUntilMs = Number.NEGATIVE_INFINITY;

  /** Call it for a request whose tenant has no other in flight. Returns whether the request may pass the windows. */
  tryPass(ticket: Ticket, weight: number, nowMs: number): boolean {
    if (weight > WEIGHT_MAX) return false;
    // So many lone requests are themselves a flood, and short queues would slow it for nobody's benefit.
    if (this.running >= RUNNING_MAX) this.crowdedUntilMs = nowMs + HOLD_MS;
    if (nowMs < this.crowdedUntilMs) return false;
    this.running++;
    ticket.onRelease.push(this.release);
    this.shortUntilMs = nowMs + HOLD_MS;
    return true;
  }

  needShortQueues(nowMs: number): boolean {
    return nowMs < this.shortUntilMs && nowMs >= this.crowdedUntilMs;
  }

  get isIdle(): boolean {
    return this.running === 0;
  }

  private readonly release = (): void => void this.running--;
}

import type { Cycle } from '../cycle.ts';
import type { Ticket } from './admission.ts';
import type { Capacity } from './capacity.ts';

/** So few that they make no queue, and that a flood over many buckets gains nothing. */
const RUNNING_MAX = 8;
const WEIGHT_MAX = 8;
/** A tenant that has sent more requests while its lone one ran was beginning a burst. */
const FOLLOWERS_MAX = 3;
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
  private readonly cycle: Cycle;
  private readonly places: Capacity;
  private running = 0;
  private shortUntilMs = Number.NEGATIVE_INFINITY;
  private crowdedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(cycle: Cycle, places: Capacity) {
    this.cycle = cycle;
    this.places = places;
  }

  /** Returns whether the request may pass the windows. */
  tryPass(ticket: Ticket, weight: number): boolean {
    if (weight > WEIGHT_MAX || this.places.of(ticket.tenant) > ticket.places) return false;
    const { nowMs } = this.cycle;
    // So many lone requests are themselves a flood, and short queues would slow it for nobody's benefit.
    if (this.running >= RUNNING_MAX) this.crowdedUntilMs = nowMs + HOLD_MS;
    if (nowMs < this.crowdedUntilMs) return false;
    this.running++;
    ticket.onRelease.push(() => this.onEnded(ticket));
    return true;
  }

  get needShortQueues(): boolean {
    const { nowMs } = this.cycle;
    return nowMs < this.shortUntilMs && nowMs >= this.crowdedUntilMs;
  }

  get isIdle(): boolean {
    return this.running === 0;
  }

  /** A flood whose responses leave together has nothing in flight for a moment too. Only the end of a request tells the two apart. */
  private onEnded({ tenant }: Ticket): void {
    this.running--;
    if (this.places.of(tenant) <= FOLLOWERS_MAX) this.shortUntilMs = this.cycle.nowMs + HOLD_MS;
  }
}

import type { CoordinatorCycle } from '../cycle.ts';
import type { Ticket } from './admission.ts';
import type { Capacity } from './capacity.ts';
import { ANONYMOUS_CALLER, isOfLockOwners, type Tenant } from './tenant.ts';

/** So few that they make no queue, and that a flood over many buckets gains nothing. */
const RUNNING_MAX = 8;
const WEIGHT_MAX = 8;
/** An application with more places than this is busy. */
const PLACES_MAX = 4;
/** An application that sends two requests a second finds the queues short each time. */
const HOLD_MS = 500;
/** A flood over many buckets renews this all the time, whereas a few lone requests that coincide do not. */
const CROWDED_MS = 100;

/**
 * Keeps a quiet application fast beside a flood (rule 58).
 *
 * Its turn comes at once anyway, but it would then wait at the nodes behind a full window of the flood. So the only request of
 * a tenant passes the windows, and they stay short for a while, because another such request is likely to follow. That costs the
 * flood some throughput, which it has again when it is alone.
 */
export class QuietTenants {
  private readonly cycle: CoordinatorCycle;
  private readonly places: Capacity;
  /** The applications that were busy in this period of {@link HOLD_MS}, and in the one before. */
  private busy = { now: new Set<string>(), before: new Set<string>(), sinceMs: 0 };
  private running = 0;
  private shortUntilMs = Number.NEGATIVE_INFINITY;
  private crowdedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(cycle: CoordinatorCycle, places: Capacity) {
    this.cycle = cycle;
    this.places = places;
  }

  /** Returns whether the request may pass the windows. */
  tryPass(ticket: Ticket, weight: number): boolean {
    const { tenant } = ticket;
    const held = this.places.of(tenant);
    if ((tenant.caller === ANONYMOUS_CALLER ? held : this.places.ofCaller(tenant)) > PLACES_MAX)
      this.recentlyBusy().now.add(applicationOf(tenant));
    if (weight > WEIGHT_MAX || held > ticket.places) return false;
    const { nowMs } = this.cycle;
    // So many lone requests are themselves a flood, and short queues would slow it for nobody's benefit.
    if (this.running >= RUNNING_MAX) this.crowdedUntilMs = nowMs + CROWDED_MS;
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

  /**
   * A flood must not shorten its own queues. It too has a lone request now and then: the first of a burst, one for a rarely used
   * bucket, or the renewal of a lock. Only the end of a request shows whether a burst has followed it.
   */
  private onEnded({ tenant }: Ticket): void {
    this.running--;
    const { now, before } = this.recentlyBusy();
    const application = applicationOf(tenant);
    const isQuiet = !now.has(application) && !before.has(application) && !isOfLockOwners(tenant);
    if (isQuiet) this.shortUntilMs = this.cycle.nowMs + HOLD_MS;
  }

  private recentlyBusy(): QuietTenants['busy'] {
    const { nowMs } = this.cycle;
    const { now, sinceMs } = this.busy;
    if (nowMs - sinceMs >= HOLD_MS)
      this.busy = { now: new Set(), before: nowMs - sinceMs < 2 * HOLD_MS ? now : new Set(), sinceMs: nowMs };
    return this.busy;
  }
}

/** Without tokens, only its bucket tells an application from another. */
const applicationOf = ({ caller, bucket }: Tenant): string => (caller === ANONYMOUS_CALLER ? bucket : caller);

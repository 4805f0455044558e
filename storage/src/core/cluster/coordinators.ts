import { send, type Step } from '../effects.ts';

/**
 * How long a coordinator is remembered: longer than it takes to detect a stalled bus, and than the heartbeat
 * interval.
 */
const KNOWN_MS = 10_000;

/**
 * Tracks the coordinators that use this node, by their heartbeats, so that they can be notified when its bus
 * route changes.
 */
export class Coordinators {
  /** The time of each coordinator's last heartbeat, by name, oldest first. */
  private readonly lastHeartbeatMs = new Map<string, number>();

  onHeartbeat(name: string, nowMs: number): void {
    this.lastHeartbeatMs.delete(name);
    this.lastHeartbeatMs.set(name, nowMs);
    for (const [oldest, ms] of this.lastHeartbeatMs) {
      if (nowMs - ms < KNOWN_MS) break;
      this.lastHeartbeatMs.delete(oldest);
    }
  }

  announceReroute({ effects }: Step): void {
    for (const name of this.lastHeartbeatMs.keys())
      effects.push(send({ role: 'coordinator', name }, { kind: 'rerouted' }));
  }
}

import type { BusView } from './bus-view.ts';

/**
 * How long a node that has left the bus is expected back. When its NATS server dies, it connects to another within
 * some milliseconds, but until then it looks like a node that has crashed.
 */
export const RECONNECT_MS = 1_500;

/** A node that has been absent for less may only be changing its NATS server. */
export const DOWN_AFTER_MS_MIN = RECONNECT_MS;

/**
 * Returns how long a node must have been absent before a request with this timeout goes on without it. The last
 * tenth of the timeout is left for doing so.
 */
export function downAfterFor(timeoutMs: number): number {
  return Math.max(DOWN_AFTER_MS_MIN, 0.9 * timeoutMs);
}

/** Records since when one node has been away, and why. Its `NodeView` draws the conclusions. */
export class Absence {
  /** When the node was first sent something to which it has not answered as a ready node. Infinite if it has. */
  sinceMs = Number.POSITIVE_INFINITY;
  /** When the current topology added the node, or gave it another disk. Undefined if it did neither. */
  joinedMs: number | undefined;
  /** Set once a usable node has left the bus. `atMs` is infinite for as long as this process is off the bus too. */
  departure: { atMs: number; readonly boot: string | undefined } | undefined;
  /** The number of the node's last return ({@link BusView.returns}), or 0. */
  lastReturn = 0;
  private readonly bus: BusView;

  constructor(bus: BusView) {
    this.bus = bus;
  }

  onRequest(nowMs: number): void {
    if (nowMs < this.sinceMs) this.sinceMs = nowMs;
  }

  /** Records a message from the node while it is ready. */
  onAnswer(): void {
    this.sinceMs = Number.POSITIVE_INFINITY;
  }

  /** Takes a silence of all nodes off the absence (rule 44). */
  onStallEnded(stallMs: number, nowMs: number): void {
    if (Number.isFinite(this.sinceMs)) this.sinceMs = Math.min(nowMs, this.sinceMs + stallMs);
  }

  /** Takes the node for down until it answers, because the process that ran it has stopped it. */
  onStopped(): void {
    this.sinceMs = Number.NEGATIVE_INFINITY;
  }

  /** Records that a usable node has become unusable. It may have crashed, so an earlier return no longer counts. */
  onLeft(boot: string | undefined, atMs: number): void {
    this.departure = { atMs, boot };
    this.lastReturn = 0;
  }

  /** Records that this process has lost the bus, and with it a node that was usable. */
  onCutOff(boot: string | undefined): void {
    this.onLeft(boot, Number.POSITIVE_INFINITY);
  }

  /** Records that this process is back. A node that it had lost gets its time to reconnect from now on. */
  onBusBack(nowMs: number): void {
    if (this.departure !== undefined) this.departure.atMs = Math.min(this.departure.atMs, nowMs);
  }

  /** A restart is no return: a request that made the node crash must not be sent to it again (rule 20). */
  onUsable(boot: string): void {
    if (this.departure?.boot === boot) this.lastReturn = ++this.bus.returns;
    this.departure = undefined;
  }

  /** Records that frames to or from the node were lost in a change of server, perhaps with no sign of absence. */
  onRerouted(): void {
    if (this.departure === undefined) this.lastReturn = ++this.bus.returns;
  }
}

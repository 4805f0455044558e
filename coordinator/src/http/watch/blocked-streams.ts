import type { HttpLimits } from '../../service/limits.ts';

const SWEEP_MS = 100;

/**
 * Disconnects clients that do not take their stream's last chunk. Each of these streams can hold a few MiB, so there is
 * a limit on their number as well as on the time.
 */
export class BlockedStreams {
  private readonly limits: HttpLimits;
  private readonly isClosing: () => boolean;
  /** The value of `sweptMs` when each stream was blocked, oldest first. A stream is the function that disconnects it. */
  private readonly blocked = new Map<() => void, number>();
  /** Advances by sweeps, so that a stall of this process is not blamed on the clients. */
  private sweptMs = 0;
  private isScheduled = false;

  constructor(limits: HttpLimits, isClosing: () => boolean) {
    this.limits = limits;
    this.isClosing = isClosing;
  }

  add(disconnect: () => void): void {
    this.blocked.set(disconnect, this.sweptMs);
    this.schedule();
  }

  delete(disconnect: () => void): void {
    this.blocked.delete(disconnect);
  }

  private schedule(): void {
    if (this.isScheduled || this.blocked.size === 0) return;
    this.isScheduled = true;
    setTimeout(() => this.sweep(), SWEEP_MS).unref();
  }

  private sweep(): void {
    const { unreadMs, stalledMs, stalledStreams } = this.limits;
    const olderThan = (ms: number) => [...this.blocked].filter(([, sinceMs]) => this.sweptMs - sinceMs >= ms);
    const overdue = olderThan(this.isClosing() ? SWEEP_MS : unreadMs);
    for (const [disconnect] of [...overdue, ...olderThan(stalledMs).slice(0, -stalledStreams)])
      if (this.blocked.delete(disconnect)) disconnect();
    this.sweptMs += SWEEP_MS;
    this.isScheduled = false;
    this.schedule();
  }
}

import type { HostScheduler } from '@circlet/shared/host/ports.ts';
import { systemScheduler } from '@circlet/shared/io/system-clock.ts';

/** After so long without a turn, the process may have been frozen. Usually it was only idle, and a poll costs nothing. */
const PAUSE_MS = 100;

/**
 * Runs the coordinator's host only on fresh knowledge of which clients are still connected (rule 62).
 *
 * A process learns that a connection has closed by polling its sockets, which the event loop does once in each iteration.
 * A coordinator that thaws finds a request and the end of its connection in the same socket, but Node reads the end one
 * poll after the request:
 *
 *    poll: the request --> turn --> poll: the end --> turn: the write is delivered, and the machine refuses it
 */
export class PollingScheduler implements HostScheduler {
  private readonly system = systemScheduler();
  private work: (() => void)[] = [];
  private arrived: (() => void)[] = [];
  /** What had arrived before the last turn, and has so been through a poll. */
  private polled: (() => void)[] = [];
  private lastTurnMs = performance.now();
  private hasSkipped = false;
  private isScheduled = false;

  defer(run: () => void): void {
    this.work.push(run);
    this.schedule();
  }

  /** Timers fire before the poll, and one can give a waiting write its turn. */
  alarm(ms: number, run: () => void): void {
    this.system.alarm(ms, () => this.defer(run));
  }

  /** Calls `deliver` after the sockets have been polled again, and in the order of these calls. */
  afterPoll(deliver: () => void): void {
    this.arrived.push(deliver);
    this.schedule();
  }

  /** Delivers at once all that waits, for a host that is about to stop. */
  flush(): void {
    for (const deliver of [...this.polled.splice(0), ...this.arrived.splice(0)]) deliver();
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.system.defer(this.turn);
  }

  private readonly turn = (): void => {
    const nowMs = performance.now();
    // The pause may have begun after the last poll. Only one turn is skipped, or a slow process would get none.
    this.hasSkipped = !this.hasSkipped && nowMs - this.lastTurnMs > PAUSE_MS;
    this.lastTurnMs = nowMs;
    if (this.hasSkipped) return this.system.defer(this.turn);

    const { polled } = this;
    this.polled = this.arrived;
    this.arrived = [];
    for (const deliver of polled) deliver();
    const { work } = this;
    this.work = [];
    this.isScheduled = false;
    if (this.polled.length > 0) this.schedule();
    for (const run of work) run();
  };
}

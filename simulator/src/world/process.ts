import type { Clock, HostScheduler } from '@circlet/shared/host/ports.ts';
import type { VirtualTime } from './virtual-time.ts';

/**
 * The offsets of one boot's clocks from virtual time. The monotonic clocks of two pods are unrelated (rule
 * 15).
 */
export interface ClockSkew {
  readonly monoMs: number;
  readonly wallMs: number;
  /** How much faster the clocks run than virtual time: 0.0002 is 200 ppm. Default 0. */
  readonly drift?: number;
}

/** The delay between the arrival of an event and the commit group that handles it. */
const DEFER_MS = 0.02;

/**
 * The shortest alarm delay. Without it, rounding could fire an alarm just before its due time, over and over.
 */
const TIMER_STEP_MS = 0.001;

/** Linux grants a container its CPU limit anew in each period. */
const QUOTA_PERIOD_MS = 100;

/**
 * One boot of a pod. All of its work goes through `run`: a frozen process queues the work and does it when it
 * thaws, and a dead process drops it.
 */
export class Process {
  readonly clock: Clock;
  readonly scheduler: HostScheduler;
  /** Extra delay for every commit group and alarm, to simulate CPU starvation. */
  slowMs = 0;
  /** How long the open commit group has taken. Virtual time stands still in it, but its host must see time pass. */
  busyMs = 0;
  /** The part of a core that the process may use. Beyond it, the process is throttled until the next period. */
  cpuLimit = Number.POSITIVE_INFINITY;
  /** The CPU time that it has spent. */
  cpuMs = 0;
  private busyUntilMs = 0;
  private quota = { period: -1, usedMs: 0 };
  private readonly time: VirtualTime;
  private readonly rate: number;
  private state: 'running' | 'frozen' | 'dead' = 'running';
  private isBlocked = false;
  private backlog: (() => void)[] = [];
  private alarm = 0;
  private jumpedMs = 0;
  private steppedMs = 0;

  constructor(time: VirtualTime, { monoMs, wallMs, drift = 0 }: ClockSkew) {
    this.time = time;
    this.rate = 1 + drift;
    const startMs = time.nowMs;
    this.clock = {
      now: () => {
        const uptimeMs = (time.nowMs - startMs) * this.rate;
        return {
          monoMs: monoMs + startMs + uptimeMs + this.jumpedMs + this.busyMs,
          wallMs: wallMs + startMs + uptimeMs + this.steppedMs,
        };
      },
    };
    this.scheduler = {
      defer: (run) => this.after(DEFER_MS + this.slowMs, run),
      alarm: (ms, run) => {
        const alarmId = ++this.alarm;
        this.after(Math.max(TIMER_STEP_MS, ms / this.rate) + this.slowMs, () => {
          if (alarmId === this.alarm) run();
        });
      },
    };
  }

  get isDead(): boolean {
    return this.state === 'dead';
  }

  get isFrozen(): boolean {
    return this.state === 'frozen';
  }

  /** How long the work of the last commit group still takes. Its frames and responses leave only then. */
  get busyForMs(): number {
    return Math.max(0, this.busyUntilMs - this.time.nowMs);
  }

  /** Occupies the thread with the work of a commit group, and then with its wait for the disk. */
  spend(cpuMs: number, waitMs = 0): void {
    this.cpuMs += cpuMs;
    let atMs = this.time.nowMs;
    for (let leftMs = cpuMs; leftMs > 0;) {
      const period = Math.floor(atMs / QUOTA_PERIOD_MS);
      if (period !== this.quota.period) this.quota = { period, usedMs: 0 };
      const ms = Math.min(leftMs, this.cpuLimit * QUOTA_PERIOD_MS - this.quota.usedMs);
      this.quota.usedMs += ms;
      leftMs -= ms;
      atMs = leftMs > 0 ? (period + 1) * QUOTA_PERIOD_MS : atMs + ms;
    }
    this.busyUntilMs = atMs + waitMs;
    this.busyMs = this.busyForMs;
    this.time.after(this.busyMs, () => (this.busyMs = 0));
    this.block(this.busyMs);
  }

  run(work: () => void): void {
    if (this.state === 'running' && !this.isBlocked) work();
    else if (this.state !== 'dead') this.backlog.push(work);
  }

  end(): void {
    this.state = 'dead';
    this.backlog = [];
  }

  /** Moves the monotonic clock forward, as when a suspended machine resumes. */
  jump(ms: number): void {
    this.jumpedMs += ms;
  }

  /** Steps the wall clock forwards or backwards. */
  step(ms: number): void {
    this.steppedMs += ms;
  }

  freeze(): void {
    if (this.state === 'running') this.state = 'frozen';
  }

  thaw(): void {
    if (this.state !== 'frozen') return;
    this.state = 'running';
    this.runBacklog();
  }

  /** Queues all work for a while, as a system call does. A freeze outlasts it. */
  block(ms: number): void {
    this.isBlocked = true;
    this.time.after(ms, () => {
      this.isBlocked = false;
      this.runBacklog();
    });
  }

  private runBacklog(): void {
    const { backlog } = this;
    this.backlog = [];
    for (const work of backlog) this.run(work);
  }

  private after(ms: number, work: () => void): void {
    this.time.after(ms, () => this.run(work));
  }
}

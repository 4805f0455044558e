import { setTimeout as delay } from 'node:timers/promises';
import { Prng } from '@circlet/shared/prng.ts';
import type { Supervisor } from '../src/supervisor.ts';

export type Processes = Pick<Supervisor, 'pidOf' | 'kill' | 'start'>;

export interface ShortFault {
  readonly description: string;
  /** By `performance.now()`. A restart ends when the process is ready again. */
  readonly beganMs: number;
  readonly endedMs: number;
}

export interface ShortFaultsOptions {
  /** The processes to choose from. */
  readonly names: readonly string[];
  /** How many of them can fail at once: 1 by default. */
  readonly atOnceMax?: number;
  readonly stallMsMax?: number;
  readonly seed?: number;
}

/** Stalls or restarts processes every few seconds, each time for less than a request's default timeout. */
export class ShortFaults {
  readonly history: ShortFault[] = [];
  /** A process could not be stalled or restarted, which `stop` reports. */
  hasFailed = false;
  readonly #processes: Processes;
  readonly #random: Prng;
  readonly #stallMsMax: number;
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(
    processes: Processes,
    { names, atOnceMax = 1, stallMsMax = 3_000, seed = 1 }: ShortFaultsOptions,
  ) {
    this.#processes = processes;
    this.#random = new Prng(seed);
    this.#stallMsMax = stallMsMax;
    this.#running = this.#run(names, atOnceMax);
    this.#running.catch(() => (this.hasFailed = true));
  }

  /** Resolves when all processes run again. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(names: readonly string[], atOnceMax: number): Promise<void> {
    while (!this.#isStopped) {
      const beganMs = performance.now();
      const draws = Array.from({ length: this.#between(1, atOnceMax) }, () =>
        this.#between(0, names.length - 1),
      );
      const victims = names.filter((_, i) => draws.includes(i));
      const done = await Promise.all(
        victims.map((name, i) =>
          (this.history.length + i) % 2 === 0 ? this.#stall(name) : this.#restart(name),
        ),
      );
      this.history.push({ description: done.join(', '), beganMs, endedMs: performance.now() });
      await delay(this.#between(1_500, 3_000));
    }
  }

  async #stall(name: string): Promise<string> {
    const ms = this.#between(500, this.#stallMsMax);
    const pid = this.#processes.pidOf(name);
    process.kill(pid, 'SIGSTOP');
    await delay(ms);
    process.kill(pid, 'SIGCONT');
    return `${name} stalled for ${ms} ms`;
  }

  async #restart(name: string): Promise<string> {
    // A pod takes a second or two to start, and NATS almost no time.
    const ms = this.#between(0, name.startsWith('nats') ? 2_500 : 500);
    await this.#processes.kill(name);
    await delay(ms);
    await this.#processes.start(name);
    return `${name} restarted after ${ms} ms`;
  }

  #between(low: number, high: number): number {
    return low + (this.#random.u32() % (high - low + 1));
  }
}

import { must } from '../src/assert.ts';
import { TimerQueue } from '../src/host/timer-queue.ts';

const DUPLICATE_AFTER_MS = 700;

/**
 * Virtual time and a lossy network for tests of pure machines. A subclass says what a process does with an
 * event. The simulator has its own bus, which carries frames between real hosts.
 */
export abstract class VirtualNetwork<Pod extends { readonly name: string }, Event, Message> {
  nowMs = 0;
  /** The running processes, by name. */
  readonly pods = new Map<string, Pod>();
  /** The number of messages that were sent, whether or not they arrived. */
  transmitted = 0;
  /** Decides which messages are lost. */
  loses: (from: string, to: string, message: Message) => boolean = () => false;
  /** If set, every message arrives a second time, later. */
  doubles = false;
  private readonly queue = new TimerQueue<{ readonly pod: Pod; readonly event: Event }>();

  abstract handle(pod: Pod, event: Event): unknown;

  /** Returns how long the next message takes. */
  protected abstract delayMs(): number;

  pod(name: string): Pod {
    return must(this.pods.get(name), `${name} runs`);
  }

  /** Ends a process. Its timers and the messages on their way to it are lost. */
  crash(name: string): void {
    this.pods.delete(name);
  }

  run(ms: number): void {
    this.runUntil(() => false, ms);
  }

  /** Returns how long it took until the condition held, or undefined if `maxMs` was not enough. */
  runUntil(holds: () => boolean, maxMs: number): number | undefined {
    const startMs = this.nowMs;
    const endMs = startMs + maxMs;
    while (!holds()) {
      this.nowMs = Math.min(this.queue.nextMs ?? endMs, endMs);
      const due = this.queue.pop(this.nowMs);
      if (due === undefined) return undefined;
      if (this.pods.get(due.pod.name) === due.pod) this.handle(due.pod, due.event);
    }
    return this.nowMs - startMs;
  }

  protected schedule(afterMs: number, pod: Pod, event: Event): void {
    this.queue.push(this.nowMs + afterMs, { pod, event });
  }

  /** Sends a message, which reaches the process that runs under the name `to` now as `event`. */
  protected transmit(from: string, to: string, message: Message, event: Event): void {
    this.transmitted++;
    const receiver = this.pods.get(to);
    if (receiver === undefined || this.loses(from, to, message)) return;
    this.schedule(this.delayMs(), receiver, event);
    if (this.doubles) this.schedule(DUPLICATE_AFTER_MS, receiver, event);
  }
}

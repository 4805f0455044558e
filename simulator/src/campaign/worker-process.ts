import { type ChildProcess, fork } from 'node:child_process';
import type { WorkerCommand, WorkerReport } from './messages.ts';
import type { SeedRange } from './seed-range.ts';
import type { SeedResult } from './seed-result.ts';

/** How a chunk ended: the worker is ready for another, it died, or it never started. */
export type ChunkEnd =
  { readonly kind: 'idle' } | { readonly kind: 'died' | 'startFailed'; readonly cause: string };

/** Enough to hold the message of a fatal error, which precedes a long stack trace. */
const STDERR_MAX = 64 * 1024;

/** The campaign's handle on a worker process. */
export class WorkerProcess {
  private readonly child: ChildProcess;
  /** The time after which a seed counts as stuck. */
  private readonly seedMaxMs: number;
  private readonly ready: Promise<ChunkEnd>;
  private readonly exited: Promise<void>;
  private stderr = '';
  private watchdog: NodeJS.Timeout | undefined;
  private hung = false;
  private onResult: (result: SeedResult) => void = () => {};
  private onEnd: (end: ChunkEnd) => void = () => {};

  constructor(file: URL, seedMaxMs: number) {
    this.seedMaxMs = seedMaxMs;
    this.ready = new Promise((resolve) => (this.onEnd = resolve));
    this.child = fork(file, [], { stdio: ['ignore', 'inherit', 'pipe', 'ipc'] });
    this.child.stderr?.setEncoding('utf8').on('data', (text: string) => this.onStderr(text));
    this.child.on('message', (report: WorkerReport) => this.onReport(report));
    this.child.on('error', ({ message }) => this.end({ kind: 'died', cause: message }));
    this.exited = new Promise((resolve) => this.child.on('exit', () => resolve()));
    // Not 'exit', which may come before the last results.
    this.child.on('close', (code, signal) =>
      this.end({ kind: 'died', cause: this.causeOfDeath(code, signal) }),
    );
  }

  /** Runs the chunk's seeds in order, and calls `onResult` for each. */
  async run({ from, to }: SeedRange, onResult: (result: SeedResult) => void): Promise<ChunkEnd> {
    const ready = await this.ready;
    if (ready.kind !== 'idle') return { kind: 'startFailed', cause: ready.cause };
    this.onResult = onResult;
    const ended = new Promise<ChunkEnd>((resolve) => (this.onEnd = resolve));
    this.resetWatchdog();
    this.send({ kind: 'run', from, to });
    return ended;
  }

  /** Makes the worker start no more seeds, which ends the chunk early. */
  stop(): void {
    this.send({ kind: 'stop' });
  }

  /** Lets the worker exit normally, so that it removes its files. An idle worker exits at once. */
  async dismiss(): Promise<void> {
    if (this.child.connected) this.child.disconnect();
    await this.exited;
  }

  kill(): void {
    clearTimeout(this.watchdog);
    this.child.kill('SIGKILL');
  }

  private send(command: WorkerCommand): void {
    // Sending to a dead worker fails, and the 'close' event reports its death.
    this.child.send(command, () => {});
  }

  private onReport(report: WorkerReport): void {
    if (report.kind === 'idle') {
      this.end(report);
      return;
    }
    this.resetWatchdog();
    this.onResult(report.result);
  }

  private end(end: ChunkEnd): void {
    clearTimeout(this.watchdog);
    this.onEnd(end);
  }

  private resetWatchdog(): void {
    clearTimeout(this.watchdog);
    this.watchdog = setTimeout(() => {
      this.hung = true;
      this.child.kill('SIGKILL');
    }, this.seedMaxMs);
  }

  private onStderr(text: string): void {
    if (this.stderr.length < STDERR_MAX) this.stderr += text;
  }

  private causeOfDeath(code: number | null, signal: NodeJS.Signals | null): string {
    if (this.hung) return `it did not end within ${this.seedMaxMs / 1000} s`;
    const message = /^FATAL ERROR: (.*)$|^(\w*Error\b.*)$/m.exec(this.stderr);
    const exit = signal ?? `exit code ${code}`;
    return message === null ? exit : `${exit}, ${message[1] ?? message[2]}`;
  }
}

import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { announce, type Crash, crashChannel } from './log-channel.ts';

/** How to run a pod or a NATS server as an operating system process. */
export interface ChildSpec {
  readonly name: string;
  readonly command: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly logFile: string;
}

/** A child process whose output goes to a log file. */
export class Child {
  readonly spec: ChildSpec;
  private readonly process: ChildProcess;
  /** Resolves when the process has exited. */
  readonly exited: Promise<void>;
  hasExited = false;

  constructor(spec: ChildSpec, onExit: () => void) {
    this.spec = spec;
    const log = openSync(spec.logFile, 'a');
    announce({ pod: spec.name, logFile: spec.logFile });
    // The child gets its own process group, so Ctrl-C in the terminal reaches only the supervisor, which
    // stops the pods in order.
    this.process = spawn(spec.command, spec.args, {
      env: { ...process.env, ...spec.env },
      stdio: ['ignore', log, log],
      detached: true,
    });
    closeSync(log);
    this.process.once('exit', (code, signal) => {
      if (code === 0 || signal === 'SIGTERM' || signal === 'SIGKILL') return;
      const crash: Crash = { pod: spec.name, cause: signal ?? `code ${code}`, logFile: spec.logFile };
      crashChannel.publish(crash);
    });
    this.exited = new Promise((resolve) => {
      const onGone = () => {
        if (this.hasExited) return;
        this.hasExited = true;
        resolve();
        onExit();
      };
      this.process.once('exit', onGone);
      this.process.once('error', onGone);
    });
  }

  get pid(): number | undefined {
    return this.process.pid;
  }

  /** Null while the process runs, and if a signal killed it. */
  get exitCode(): number | null {
    return this.process.exitCode;
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.hasExited) this.process.kill(signal);
  }

  /**
   * Sends SIGTERM, then SIGKILL if the process still runs after `withinMs`. SIGCONT lets a frozen process
   * handle the SIGTERM.
   */
  async stop(withinMs: number): Promise<void> {
    if (this.hasExited) return;
    this.signal('SIGTERM');
    this.signal('SIGCONT');
    const timer = setTimeout(() => this.signal('SIGKILL'), withinMs);
    await this.exited;
    clearTimeout(timer);
  }
}

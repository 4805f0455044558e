import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { scratchFolder } from '../runner/filled-store.ts';

const LOG_WITHIN_MS = 600_000;

/** The server processes of a peer, by name, and their scratch folder. Nothing outlives the benchmark. */
export class Processes {
  readonly directory = scratchFolder().path;
  private readonly children = new Map<string, ChildProcess>();
  private readonly cancelCleanUp = atExit(() => {
    for (const child of this.children.values()) child.kill('SIGKILL');
    this.remove('.');
  });

  /** Starts the process with an empty log. */
  start(name: string, program: string, args: readonly string[]): void {
    const log = openSync(this.logFile(name), 'w');
    this.children.set(name, spawn(program, args, { cwd: this.directory, stdio: ['ignore', log, log] }));
    closeSync(log);
  }

  async kill(name: string): Promise<void> {
    const child = this.child(name);
    if (child.kill('SIGKILL')) await once(child, 'exit');
  }

  pid(name: string): number {
    return must(this.child(name).pid, `${name} has started`);
  }

  get pids(): readonly number[] {
    return [...this.children.keys()].map((name) => this.pid(name));
  }

  /** Waits for a line of the log. If the process exits first, the error has the end of the log. */
  async untilLogged(name: string, line: RegExp): Promise<void> {
    const child = this.child(name);
    for (const endMs = performance.now() + LOG_WITHIN_MS; ; await setTimeout(50)) {
      const log = readFileSync(this.logFile(name), 'utf8');
      if (line.test(log)) return;
      if (child.exitCode !== null || child.signalCode !== null || performance.now() > endMs)
        throw new Error(`${name} did not log ${line}:\n${log.slice(-3_000)}`);
    }
  }

  remove(path: string): void {
    rmSync(join(this.directory, path), { recursive: true, force: true, maxRetries: 5 });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.children.keys()].map((name) => this.kill(name)));
    this.remove('.');
    this.cancelCleanUp();
  }

  private child(name: string): ChildProcess {
    return must(this.children.get(name), `there is a process ${name}`);
  }

  private logFile(name: string): string {
    return join(this.directory, `${name}.log`);
  }
}

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { pause } from '@circlet/client/transport/retry.ts';
import { say } from '../output/terminal.ts';

const HAS_GROUPS = process.platform !== 'win32';
const POLL_MS = 10;

/** Kills the group unless it is told otherwise before its input closes, which SIGKILL of this process also causes. */
const GUARD = 'read -r _ || kill -s KILL -- "-$0"';

function warnUnguarded({ message }: Error): void {
  say(`warning: the command will keep running if circlet is killed (${message}).`);
}

/** A command with all its descendants, except those that start a process group of their own. */
export class ProcessGroup {
  /** The command's exit code as a shell reports it. */
  readonly exited: Promise<number>;
  readonly #child: ChildProcess;
  readonly #guard: ChildProcess | undefined;

  /** Rejects with the system's error if the command cannot be started. */
  static async start(
    [program = '', ...args]: readonly string[],
    env: NodeJS.ProcessEnv,
  ): Promise<ProcessGroup> {
    const child = spawn(program, args, { env, stdio: 'inherit', detached: HAS_GROUPS });
    await once(child, 'spawn');
    return new ProcessGroup(child);
  }

  private constructor(child: ChildProcess) {
    this.#child = child;
    this.exited = new Promise((resolve) =>
      child.once('exit', (code, signal) => resolve(code ?? 128 + constants.signals[signal ?? 'SIGKILL'])),
    );
    if (!HAS_GROUPS) return;
    this.#guard = spawn('/bin/sh', ['-c', GUARD, String(child.pid)], {
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    }).on('error', warnUnguarded);
    this.#guard.stdin?.on('error', warnUnguarded);
  }

  /** Returns whether any process was left to receive the signal. */
  signal(signal: NodeJS.Signals | 0): boolean {
    if (!HAS_GROUPS) return this.#child.kill(signal);
    try {
      return process.kill(-(this.#child.pid as number), signal);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EPERM' && signal !== 0) say(`warning: not permitted to send ${signal} to the command.`);
      if (code === 'ESRCH' || code === 'EPERM') return false;
      throw error;
    }
  }

  /** Sends SIGTERM, and SIGKILL to what is left after the grace. */
  async stop(graceMs: number): Promise<void> {
    const endsMs = performance.now() + graceMs;
    for (let isLeft = this.signal('SIGTERM'); isLeft; isLeft = this.signal(0)) {
      if (performance.now() >= endsMs) return void this.signal('SIGKILL');
      await pause(POLL_MS);
    }
  }

  /** From now on, what is left of the group may outlive this process. */
  [Symbol.dispose](): void {
    this.#guard?.stdin?.end('\n');
  }
}

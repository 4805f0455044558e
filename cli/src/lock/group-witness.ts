import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { pause } from '@circlet/client/transport/retry.ts';
import { sayWarning } from '../output/terminal.ts';
import { SAME_SIGNAL_WITHIN_MS } from '../support/signals.ts';

/** `timeout` and systemd signal the process first, and the rest right after it. */
const SPREAD_MS = 30;

/**
 * Prints each signal that it gets, and echoes empty lines. Its input closes only if `circlet` is killed. The keeper
 * then stops the command, but `pkill -9 node` takes the keeper too, so the last line kills what still has the mark.
 */
const SCRIPT = `
trap '' TSTP TTIN TTOU PIPE
for name; do trap "echo $name; trapped=1" "\${name#SIG}"; done
while :; do
  if read -r _; then echo; elif [ "$trapped" ]; then trapped=; else break; fi
done
sleep 1; kill -s KILL $(grep -ls "$0=" /proc/[0-9]*/environ | cut -d/ -f3)`;

function warn({ message }: Error): void {
  sayWarning(`the command may get a signal twice (${message}).`);
}

/**
 * A shell in this process group that tells whether a signal went to the whole group, as Ctrl-C does. The command
 * then has it already, and many programs take a second one as the order to quit without cleaning up.
 */
export class GroupWitness {
  readonly #shell: ChildProcessByStdio<Writable, Readable, null>;
  readonly #seenAtMs = new Map<string, number>();
  readonly #waiting: (() => void)[] = [];
  readonly #closed: Promise<unknown>;

  constructor(mark: string, signals: readonly NodeJS.Signals[]) {
    this.#shell = spawn('/bin/sh', ['-c', SCRIPT, mark, ...signals], { stdio: ['pipe', 'pipe', 'ignore'] });
    this.#shell.on('error', warn).stdin.on('error', warn);
    this.#closed = new Promise((resolve) => this.#shell.once('close', resolve));
    createInterface(this.#shell.stdout).on('line', (line) => {
      if (line === '') this.#waiting.shift()?.();
      else this.#seenAtMs.set(line, performance.now());
    });
  }

  /** Waits until the shell has set its traps, and has reported all signals so far. */
  async catchUp(): Promise<void> {
    if (this.#shell.pid === undefined || !this.#shell.stdin.writable) return;
    this.#shell.stdin.write('\n');
    await Promise.race([this.#closed, new Promise<void>((resolve) => this.#waiting.push(resolve))]);
  }

  /** Whether the group got the signal that this process has just got. */
  async saw(signal: NodeJS.Signals): Promise<boolean> {
    const sinceMs = performance.now() - SAME_SIGNAL_WITHIN_MS;
    await pause(SPREAD_MS);
    await this.catchUp();
    return (this.#seenAtMs.get(signal) ?? -Infinity) >= sinceMs;
  }

  [Symbol.dispose](): void {
    this.#shell.kill('SIGKILL');
    this.#shell.stdin.destroy();
  }
}

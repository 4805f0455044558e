import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';

/** The result of running the command. */
export interface CliResult {
  readonly code: number | null;
  readonly stdout: Buffer;
  readonly stderr: string;
}

export interface CliProcess {
  readonly child: ChildProcess;
  readonly done: Promise<CliResult>;
  /** Returns what has been written to stderr so far. */
  stderrSoFar(): string;
}

const BIN = join(import.meta.dirname, '../bin/circlet.mjs');

interface RunOptions {
  /** With null, the test itself writes to stdin and ends it. */
  readonly stdin?: Buffer | string | null;
  readonly env?: Readonly<Record<string, string>>;
  readonly nodeArgs?: readonly string[];
  /** A file descriptor that receives stdout. The result's `stdout` is then empty. */
  readonly stdout?: number;
}

/** Starts the real command in a child process. */
export function startCli(
  args: readonly string[],
  { stdin, env, nodeArgs, stdout }: RunOptions = {},
): CliProcess {
  const child = spawn(process.execPath, [...(nodeArgs ?? []), BIN, ...args], {
    // Inherit only PATH, so that a CIRCLET_URL on the test machine has no effect.
    env: { PATH: process.env['PATH'], ...env },
    stdio: ['pipe', stdout ?? 'pipe', 'pipe'],
  });
  const out: Buffer[] = [];
  let stderrSoFar = '';
  child.stdout?.on('data', (chunk: Buffer) => out.push(chunk));
  child.stderr?.on('data', (chunk: Buffer) => {
    stderrSoFar += chunk.toString();
  });
  // A command that ends without reading its input is no failure of the test.
  child.stdin?.on('error', () => undefined);
  if (stdin !== null) child.stdin?.end(stdin ?? '');
  const done = new Promise<CliResult>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) => resolve({ code, stdout: Buffer.concat(out), stderr: stderrSoFar }));
  });
  return { child, done, stderrSoFar: () => stderrSoFar };
}

export async function runCli(args: readonly string[], options: RunOptions = {}): Promise<CliResult> {
  return await startCli(args, options).done;
}

/** Stdout as JSON, for matchers. */
export function jsonOf(result: CliResult): unknown {
  return JSON.parse(result.stdout.toString());
}

import { Readable } from 'node:stream';
import { CommanderError } from 'commander';
import { vi } from 'vitest';
import type { CliResult } from './cli.ts';
import { EXIT } from '../src/output/exit-codes.ts';
import { Failure } from '../src/output/failure.ts';
import { createProgram } from '../src/program.ts';
import { sayError } from '../src/output/terminal.ts';

interface CallOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly stdin?: Buffer | string | undefined;
  /** The stream that should appear to be a terminal. */
  readonly terminal?: 'stdout' | 'stderr' | 'both';
}

/**
 * Runs a command line in the test's process, which saves the 0.2 s that a new one takes. Tests of pipes,
 * signals and of the process's end use `runCli`.
 */
export async function callCli(
  args: readonly string[],
  { env = {}, stdin = '', terminal }: CallOptions = {},
): Promise<CliResult> {
  for (const name of Object.keys(process.env))
    if (/^CIRCLET_|_COLOR$/.test(name)) vi.stubEnv(name, undefined);
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  using _ = vi
    .spyOn(process, 'stdin', 'get')
    .mockReturnValue(Readable.from([Buffer.from(stdin)], { objectMode: false }) as typeof process.stdin);
  using stdout = captured(process.stdout, terminal === 'stdout' || terminal === 'both');
  using stderr = captured(process.stderr, terminal === 'stderr' || terminal === 'both');
  try {
    const code = await exitCodeOf(args);
    return { code, stdout: stdout.bytes(), stderr: stderr.bytes().toString() };
  } finally {
    process.exitCode = undefined;
    vi.unstubAllEnvs();
  }
}

/** As in `main.ts`, but an internal error fails the test. */
async function exitCodeOf(args: readonly string[]): Promise<number> {
  try {
    await createProgram().parseAsync(args, { from: 'user' });
    return Number(process.exitCode ?? EXIT.ok);
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    if (!(error instanceof Failure)) throw error;
    sayError(error.message);
    return error.exit;
  }
}

function captured(stream: NodeJS.WriteStream, isTerminal: boolean): { bytes(): Buffer } & Disposable {
  const { isTTY } = stream;
  stream.isTTY = isTerminal;
  const chunks: Buffer[] = [];
  const spy = vi.spyOn(stream, 'write').mockImplementation((chunk, done?: unknown) => {
    chunks.push(Buffer.from(chunk));
    if (typeof done === 'function') done();
    return true;
  });
  return {
    bytes: () => Buffer.concat(chunks),
    [Symbol.dispose]: () => {
      spy.mockRestore();
      stream.isTTY = isTTY;
    },
  };
}

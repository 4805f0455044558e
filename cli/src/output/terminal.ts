import { fstatSync, writeFileSync } from 'node:fs';
import { styleText } from 'node:util';
import { fileFailure } from './failure.ts';
import { oneLine, printable, printableJson } from './human.ts';

/**
 * All output goes through this module: data to stdout, messages to stderr. User text is escaped only for a
 * terminal.
 */
export type Style = Parameters<typeof styleText>[0];

const STDOUT = 1;
let isStdoutFile = false;
let isStdoutClosed = false;

/**
 * Writes to stdout and resolves once the bytes are flushed, so a slow reader applies backpressure. A full
 * disk is a `Failure`. After a pipe error other than a closed pipe, the handler of {@link surviveClosedPipes}
 * ends the process.
 */
export async function writeData(data: Uint8Array | string): Promise<void> {
  if (isStdoutFile) return writeToFile(data);
  await new Promise<void>((resolve) => {
    process.stdout.write(data, (error) => {
      if (error && !isClosedPipe(error)) return;
      if (error) isStdoutClosed = true;
      resolve();
    });
  });
}

/** `process.stdout` ignores a short write to a file, so a disk that fills during the last write would go unnoticed. */
function writeToFile(data: Uint8Array | string): void {
  try {
    writeFileSync(STDOUT, data);
  } catch (error) {
    throw fileFailure('write to stdout', error);
  }
}

/** Prints a document as JSON with two-space indentation and a final newline. */
export async function writeJson(document: unknown): Promise<void> {
  const json = `${JSON.stringify(document, null, 2)}\n`;
  await writeData(stdoutIsTerminal() ? printableJson(json) : json);
}

/** Escapes user text for use within one line of stdout. */
export function forStdout(text: string): string {
  return stdoutIsTerminal() ? printable(text) : oneLine(text);
}

function forStderr(text: string): string {
  return stderrIsTerminal() ? printable(text) : oneLine(text);
}

/** Prints a message on stderr as exactly one line, whatever it contains. */
export function say(message: string): void {
  process.stderr.write(`${forStderr(message)}\n`);
}

/**
 * Prints text that is already safe and laid out, such as a prompt or a progress line with its control codes.
 */
export function sayRaw(text: string): void {
  process.stderr.write(text);
}

export function sayError(message: string): void {
  process.stderr.write(`${styleText('red', 'circlet:', { stream: process.stderr })} ${forStderr(message)}\n`);
}

export function sayWarning(message: string): void {
  process.stderr.write(
    `${styleText('yellow', 'circlet:', { stream: process.stderr })} ${forStderr(message)}\n`,
  );
}

/** Colours text if stdout is a terminal and NO_COLOR is unset (`styleText` checks both). */
export function paint(style: Style, text: string): string {
  return styleText(style, text, { stream: process.stdout });
}

export const stdoutIsTerminal = (): boolean => process.stdout.isTTY;
/** Returns whether the reader has closed the pipe, as `head` does, so that a listing can stop. */
export const stdoutIsClosed = (): boolean => isStdoutClosed;
export const stdoutSize = (): { columns: number; rows: number } => ({
  columns: process.stdout.columns || 80,
  rows: process.stdout.rows || 24,
});
export const stderrIsTerminal = (): boolean => process.stderr.isTTY;
export const stderrColumns = (): number => process.stderr.columns || 80;

/**
 * Keeps the command running when a reader closes the pipe early, as in `circlet get ... | head`: an import
 * must not stop halfway just because its messages are no longer read. Any other error on stdout is a failure.
 * Errors on stderr are ignored, since there is nowhere left to report them.
 */
export function surviveClosedPipes(): void {
  const stdout = fstatSync(STDOUT);
  isStdoutFile = stdout.isFile() || (stdout.isCharacterDevice() && !stdoutIsTerminal());
  process.stdout.on('error', (error) => {
    if (!isClosedPipe(error)) throw fileFailure('write to stdout', error);
  });
  process.stderr.on('error', () => undefined);
}

function isClosedPipe(error: Error): boolean {
  return 'code' in error && (error.code === 'EPIPE' || error.code === 'ERR_STREAM_DESTROYED');
}

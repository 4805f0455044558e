import { fstatSync, writeFileSync } from 'node:fs';
import { styleText } from 'node:util';
import { fileFailure } from './failure.ts';
import { oneLine, printable, printableJson } from './human.ts';

/** The only place that writes: stdout is data, stderr is messages. Each escapes users' text only if it is a terminal. */
export type Style = Parameters<typeof styleText>[0];

const STDOUT = 1;
let isStdoutFile = false;
let isStdoutClosed = false;

/**
 * Resolves when the bytes are out of our hands, so that a slow reader slows us instead of filling memory. A full disk is a
 * `Failure`. Any other error of a pipe makes {@link surviveClosedPipes} end the process.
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

/** A document that is stable for scripts: two-space JSON and a newline. */
export async function writeJson(document: unknown): Promise<void> {
  const json = `${JSON.stringify(document, null, 2)}\n`;
  await writeData(stdoutIsTerminal() ? printableJson(json) : json);
}

/** Users' text as a part of one line of stdout. */
export function forStdout(text: string): string {
  return stdoutIsTerminal() ? printable(text) : oneLine(text);
}

function forStderr(text: string): string {
  return stderrIsTerminal() ? printable(text) : oneLine(text);
}

/** One line, whatever the text contains. */
export function say(message: string): void {
  process.stderr.write(`${forStderr(message)}\n`);
}

/** Text that is already safe and laid out: help, a progress line with its control codes. */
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

/** Colours for stdout: only on a terminal, and not against NO_COLOR (styleText looks at both). */
export function paint(style: Style, text: string): string {
  return styleText(style, text, { stream: process.stdout });
}

export const stdoutIsTerminal = (): boolean => process.stdout.isTTY;
/** The reader of the pipe has gone, as `head` does, so a listing need not go on. */
export const stdoutIsClosed = (): boolean => isStdoutClosed;
export const stdoutSize = (): { columns: number; rows: number } => ({
  columns: process.stdout.columns || 80,
  rows: process.stdout.rows || 24,
});
export const stderrIsTerminal = (): boolean => process.stderr.isTTY;
export const stderrColumns = (): number => process.stderr.columns || 80;

/**
 * `circlet get ... | head` closes the pipe early. The reader has what it wanted, and the command goes on to its own
 * end and exit code: an import must not stop half way because nobody reads its messages any more. Data that is lost for
 * another reason is an error; messages are nothing to fail for, and there is nowhere left to say so.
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

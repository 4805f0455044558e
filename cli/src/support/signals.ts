import { EXIT, type ExitCode } from '../output/exit-codes.ts';

/**
 * Handles the first SIGINT or SIGTERM, for a command that stops gracefully. The second signal, or the first
 * if no handler is set, ends the process at once.
 */
export type StopHandler = (exit: ExitCode) => void;

let handler: StopHandler | undefined;

export function onFirstSignal(onStop: StopHandler): void {
  handler = onStop;
}

/**
 * Prints a warning before exiting on a signal, so that the user does not assume that an interrupted write had
 * no effect.
 */
export function warnOnSignal(warn: () => void): void {
  onFirstSignal((exit) => {
    warn();
    process.exit(exit);
  });
}

export function catchSignals(): void {
  process.on('SIGINT', () => stop(EXIT.interrupted));
  process.on('SIGTERM', () => stop(EXIT.terminated));
}

/** A terminal sends Ctrl-C to every process of the group, and npx forwards it too. */
export const SAME_SIGNAL_WITHIN_MS = 250;

let first: { readonly exit: ExitCode; readonly atMs: number } | undefined;

function stop(exit: ExitCode): void {
  const atMs = performance.now();
  if (first?.exit === exit && atMs - first.atMs < SAME_SIGNAL_WITHIN_MS) return;
  first ??= { exit, atMs };
  const onStop = handler;
  handler = undefined;
  if (onStop === undefined) process.exit(exit);
  onStop(exit);
}

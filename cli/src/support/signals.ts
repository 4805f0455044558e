import { EXIT, type ExitCode } from '../output/exit-codes.ts';

/**
 * The first Ctrl-C may be taken over by a command that wants to stop in order; the next one, and every one of a
 * command that does not, ends the process at once.
 */
export type StopHandler = (exit: ExitCode) => void;

let handler: StopHandler | undefined;

export function onFirstSignal(take: StopHandler): void {
  handler = take;
}

/** For a command that writes: who interrupts it should not believe that nothing was written. */
export function onSignalSay(tell: () => void): void {
  onFirstSignal((exit) => {
    tell();
    process.exit(exit);
  });
}

export function catchSignals(): void {
  process.on('SIGINT', () => stop(EXIT.interrupted));
  process.on('SIGTERM', () => stop(EXIT.terminated));
}

/** A terminal sends Ctrl-C to every process of the group, and npx and the launcher forward it too. */
const SAME_SIGNAL_WITHIN_MS = 250;

let first: { readonly exit: ExitCode; readonly atMs: number } | undefined;

function stop(exit: ExitCode): void {
  const atMs = performance.now();
  if (first?.exit === exit && atMs - first.atMs < SAME_SIGNAL_WITHIN_MS) return;
  first ??= { exit, atMs };
  const take = handler;
  handler = undefined;
  if (take === undefined) process.exit(exit);
  take(exit);
}

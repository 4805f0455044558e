import { fileErrorText } from '@circlet/shared/io/file-errors.ts';
import { CommanderError } from 'commander';
import { EXIT, type ExitCode } from './output/exit-codes.ts';
import { Failure } from './output/failure.ts';
import { createProgram } from './program.ts';
import { catchSignals } from './support/signals.ts';
import { surviveClosedPipes, sayError } from './output/terminal.ts';

/** Turns the error that ended a command into an exit code and at most one line on stderr. */
function conclude(error: unknown): ExitCode {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  if (error instanceof Failure) {
    sayError(error.message);
    return error.exit;
  }
  const ofFile = fileErrorText(error);
  if (ofFile !== undefined) {
    sayError(`${ofFile}.`);
    return EXIT.failure;
  }
  const debug = process.env['CIRCLET_DEBUG'] !== undefined && error instanceof Error;
  sayError(
    debug
      ? String(error.stack)
      : `internal error: ${String(error)}. This is a bug; set CIRCLET_DEBUG=1 for a stack trace.`,
  );
  return EXIT.failure;
}

surviveClosedPipes();
catchSignals();
process.on('uncaughtException', (error) => process.exit(conclude(error)));

try {
  await createProgram().parseAsync();
} catch (error) {
  process.exitCode = conclude(error);
}

import { constants } from 'node:os';
import { onFirstSignal } from '../support/signals.ts';
import { type OutputFile, openOutputFile, STDOUT } from './output-file.ts';
import { stdoutIsTerminal } from './terminal.ts';

/** A truncated line, which `import` rejects. */
const INCOMPLETE = '{"key":';

/**
 * Opens the file of an export, or else stdout. A file appears only on `commit`. What a pipe has received cannot be
 * taken back, and its reader never sees the exit code, so without a commit it ends with a truncated line.
 */
export async function openExportOutput(path: string | undefined): Promise<OutputFile> {
  const file = path === undefined ? STDOUT : await openOutputFile(path);
  return file.atomic || (file === STDOUT && stdoutIsTerminal()) ? file : markedUnlessCommitted(file);
}

function markedUnlessCommitted(file: OutputFile): OutputFile {
  let queue = Promise.resolve();
  const inTurn = (step: () => Promise<void>): Promise<void> => (queue = queue.then(step));
  let hasEnded = false;
  const mark = async (): Promise<void> => {
    if (hasEnded) return;
    hasEnded = true;
    await file.write(INCOMPLETE);
  };
  // This waits for a slow reader, because a full pipe can end on a whole line. No later write gets its turn.
  const stop = (code: number): void => {
    queue = inTurn(mark).finally(() => process.exit(code));
  };
  const hangUp = (): void => stop(128 + constants.signals.SIGHUP);
  onFirstSignal(stop);
  process.on('SIGHUP', hangUp);
  return {
    atomic: false,
    write: (data) => inTurn(() => file.write(data)),
    commit: () =>
      inTurn(() => {
        hasEnded = true;
        return file.commit();
      }),
    async [Symbol.asyncDispose]() {
      // An export that needs the mark has failed already, and reports its own cause.
      await Promise.allSettled([inTurn(mark)]);
      process.off('SIGHUP', hangUp);
      await file[Symbol.asyncDispose]();
    },
  };
}

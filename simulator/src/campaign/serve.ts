import { setImmediate } from 'node:timers/promises';
import type { WorkerCommand, WorkerReport } from './messages.ts';
import type { SeedRange } from './seed-range.ts';
import type { SeedResult } from './seed-result.ts';

/**
 * The main loop of a worker: runs the seeds that the campaign sends, one at a time, until the campaign
 * disconnects.
 */
export function serve(run: (seed: number) => SeedResult): void {
  const stop = new AbortController();

  async function runChunk({ from, to }: SeedRange): Promise<void> {
    for (let seed = from; seed <= to && !stop.signal.aborted; seed++) {
      await report({ kind: 'result', result: run(seed) });
      // A seed blocks the thread, so yield here to read commands.
      await setImmediate();
    }
    await report({ kind: 'idle' });
  }

  // Ctrl-C reaches every process of the terminal. The campaign decides how to react.
  process.on('SIGINT', () => {});
  process.on('disconnect', () => process.exit());
  process.on('message', (command: WorkerCommand) => {
    if (command.kind === 'stop') stop.abort();
    else void runChunk(command);
  });
  void report({ kind: 'idle' });
}

/** Resolves once the message is sent, so that it is not lost if the process dies in the next seed. */
async function report(message: WorkerReport): Promise<void> {
  // If the campaign has exited, `disconnect` ends this process.
  await new Promise<void>((resolve) => process.send?.(message, () => resolve()));
}

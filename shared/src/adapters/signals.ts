const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

/**
 * Until {@link stopOnSignal} there is nothing to stop, and these end the process at once. The first process of a container gets no signal that it
 * does not handle: without this, one that waits for the bus stayed until it was killed.
 */
export function exitOnSignal(): void {
  for (const signal of SIGNALS) process.on(signal, exit);
}

function exit(): void {
  process.exit(0);
}

/**
 * Runs `stop` on the first SIGTERM or SIGINT and ends the process when it is done: with 0 if all went well, and with 1
 * if it did not within `withinMs`, because an orchestrator that has to kill us would have waited for nothing. What it returns
 * does the same without a signal.
 */
export function stopOnSignal(stop: () => Promise<void>, withinMs: number): () => void {
  let stopping = false;
  const begin = () => {
    if (stopping) return;
    stopping = true;
    setTimeout(() => process.exit(1), withinMs).unref();
    stop().then(
      () => process.exit(0),
      () => process.exit(1),
    );
  };
  for (const signal of SIGNALS) process.off(signal, exit).on(signal, begin);
  return begin;
}

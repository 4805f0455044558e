const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

/**
 * Makes SIGTERM and SIGINT exit at once until {@link stopOnSignal} takes over. PID 1 in a container ignores
 * signals that it does not handle, so a process that is still waiting for the bus would otherwise have to be
 * killed.
 */
export function exitOnSignal(): void {
  for (const signal of SIGNALS) process.on(signal, exit);
}

function exit(): void {
  process.exit(0);
}

/**
 * Runs `stop` on the first SIGTERM or SIGINT, then exits: with 0 on success, and with 1 if `stop` fails or
 * takes longer than `withinMs`, so that the orchestrator need not wait to kill the process. The returned
 * function does the same without a signal.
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

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

/**
 * Makes SIGTERM and SIGINT exit at once until {@link stopOnSignal} takes over. PID 1 in a container ignores
 * signals that it does not handle, so a process that is still waiting for the bus would otherwise have to be
 * killed.
 */
export function exitOnSignal(): void {
  for (const signal of SIGNALS) process.on(signal, exit);
}

/**
 * Makes a server exit with 1 if its event loop runs empty. Node would exit with 0, which tells a supervisor that the
 * process was stopped or has left the cluster, and need not be restarted.
 */
export function failWhenIdle(program: string): void {
  process.once('beforeExit', () => {
    process.stderr.write(
      `${program}: ended unexpectedly, while waiting for something that can no longer happen\n`,
    );
    process.exitCode = 1;
  });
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

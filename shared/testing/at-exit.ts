/** Ctrl-C, `kill`, and a terminal that closes. By default each ends Node without an `exit` event. */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

const pending = new Set<() => void>();

/**
 * For tools that start other processes: runs `cleanUp` when this process exits or a signal ends it, the last one
 * registered first. The process still dies of that signal. `cleanUp` must be synchronous. Returns a function that cancels it.
 */
export function atExit(cleanUp: () => void): () => void {
  if (pending.size === 0) {
    process.on('exit', runPending);
    for (const signal of SIGNALS) process.on(signal, dieOf);
  }
  pending.add(cleanUp);
  return () => {
    pending.delete(cleanUp);
    if (pending.size === 0) stopListening();
  };
}

function runPending(): void {
  const [last] = [...pending].slice(-1);
  if (last === undefined) return;
  pending.delete(last);
  try {
    last();
  } finally {
    runPending();
  }
}

function dieOf(signal: NodeJS.Signals): void {
  // The listeners stay until all is cleaned up: npm forwards a second copy of the terminal's signal.
  runPending();
  stopListening();
  process.kill(process.pid, signal);
}

function stopListening(): void {
  process.off('exit', runPending);
  for (const signal of SIGNALS) process.off(signal, dieOf);
}

import type { Clock, Scheduler } from '../host/ports.ts';

export const systemClock: Clock = {
  now: () => ({ monoMs: performance.now(), wallMs: Date.now() }),
};

/** `setImmediate` runs after pending I/O, so a commit group contains everything that arrived together. */
export function systemScheduler(): Scheduler {
  let timeout: NodeJS.Timeout | undefined;
  return {
    defer: (run) => {
      setImmediate(run);
    },
    alarm: (ms, run) => {
      clearTimeout(timeout);
      timeout = setTimeout(run, Math.ceil(ms));
    },
  };
}

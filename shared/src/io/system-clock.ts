import type { Clock, HostScheduler } from '../host/ports.ts';

export const systemClock: Clock = {
  now: () => ({ monoMs: performance.now(), wallMs: Date.now() }),
};

/** `setImmediate` runs after pending I/O, so a commit group contains everything that arrived together. */
export function systemScheduler(): HostScheduler {
  let timeout: NodeJS.Timeout | undefined;
  let immediate: NodeJS.Immediate | undefined;
  return {
    defer: (run) => {
      setImmediate(run);
    },
    alarm: (ms, run) => {
      clearTimeout(timeout);
      clearImmediate(immediate);
      // A timeout takes at least a millisecond, which would be lost between any two steps of bulk work.
      if (ms > 0) timeout = setTimeout(run, Math.ceil(ms));
      else immediate = setImmediate(run);
    },
  };
}

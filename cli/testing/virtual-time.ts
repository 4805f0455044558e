import { beforeEach, vi } from 'vitest';

/** In the tests of the calling file, time jumps to the next timer whenever nothing else is left to do. */
export function useVirtualTime(): void {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }).setTimerTickMode(
      'nextTimerAsync',
    );
    return () => void vi.useRealTimers();
  });
}

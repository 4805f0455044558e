/** One write, from its first attempt to its acknowledgement. */
export interface Write {
  readonly sentMs: number;
  readonly doneMs: number;
}

/**
 * Returns the longest time without any acknowledgement while the fault lasted, and the longest that one of the
 * writes took which the fault could affect.
 */
export function outageOf(
  writes: readonly Write[],
  faultMs: number,
  healedMs: number,
): { readonly gapMs: number; readonly slowestMs: number } {
  const affected = writes.filter(({ doneMs }) => doneMs > faultMs);
  const acknowledged = affected.map(({ doneMs }) => doneMs).filter((doneMs) => doneMs < healedMs);
  const times = [faultMs, ...acknowledged.toSorted((a, b) => a - b), healedMs];
  return {
    gapMs: Math.max(...times.map((atMs, i) => atMs - (times[i - 1] ?? atMs))),
    slowestMs: Math.max(0, ...affected.map(({ sentMs, doneMs }) => doneMs - sentMs)),
  };
}

/** One write, from its first attempt to its acknowledgement. */
export interface Write {
  readonly sentMs: number;
  readonly doneMs: number;
}

/** A timeline has one figure for each `stepMs`, and its times count from the fault. */
export const TIMELINE = { fromMs: -1_000, toMs: 2_000, stepMs: 100 } as const;

/** Returns the latency of the slowest write that was sent in each step of the timeline, or 0 if none was. */
export function timelineOf(writes: readonly Write[], faultMs: number): readonly number[] {
  const { fromMs, toMs, stepMs } = TIMELINE;
  const steps = Map.groupBy(writes, ({ sentMs }) => Math.floor((sentMs - faultMs - fromMs) / stepMs));
  return Array.from({ length: (toMs - fromMs) / stepMs }, (_, step) =>
    Math.max(0, ...(steps.get(step) ?? []).map(({ sentMs, doneMs }) => doneMs - sentMs)),
  );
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

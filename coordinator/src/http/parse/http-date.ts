/** A time that no date can express, from a coordinator whose clock was absurd, becomes the earliest one. */
export function dateOf(writtenAtMs: number): Date {
  const date = new Date(writtenAtMs);
  return Number.isNaN(date.getTime()) ? new Date(0) : date;
}

export function httpDate(writtenAtMs: number): string {
  return dateOf(writtenAtMs).toUTCString();
}

/** Null for 0, which is no time. No clock shows one beyond what a date can be, but a frame may. */
export function timeOf(ms = 0): string | null {
  return ms === 0 || ms > 8.64e15 ? null : new Date(ms).toISOString();
}

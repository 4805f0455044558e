/**
 * Converts a write's timestamp. One outside the range of `Date`, from a badly wrong clock, becomes the Unix
 * epoch.
 */
export function dateOf(writtenAtMs: number): Date {
  const date = new Date(writtenAtMs);
  return Number.isNaN(date.getTime()) ? new Date(0) : date;
}

export function httpDate(writtenAtMs: number): string {
  return dateOf(writtenAtMs).toUTCString();
}

/**
 * Returns an ISO 8601 time, or null for 0 (never) and for a value beyond the range of `Date`, which only a
 * bad frame can carry.
 */
export function isoTimeOf(ms = 0): string | null {
  return ms === 0 || ms > 8.64e15 ? null : new Date(ms).toISOString();
}

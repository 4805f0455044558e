/** The wait after this many failures in a row. The coordinator's heartbeat tick ends it. */
export function backoffMs(failures: number): number {
  return Math.min(4_000, 50 * 2 ** failures);
}

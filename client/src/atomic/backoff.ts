const FIRST_MS = 8;
const MAX_MS = 500;

/** How long to wait after losing this many races for a key. The jitter keeps the losers from returning together. */
export function backoffMs(losses: number): number {
  return Math.random() * Math.min(MAX_MS, FIRST_MS * 2 ** (losses - 1));
}

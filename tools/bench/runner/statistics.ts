export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  return ((sorted[Math.floor(middle)] ?? Number.NaN) + (sorted[Math.ceil(middle)] ?? Number.NaN)) / 2;
}

/** `fraction` is below 1. */
export function quantile(values: readonly number[], fraction: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length * fraction)] ?? Number.NaN;
}

const CONFIDENCE_WANTED = 0.9;

/**
 * Returns a confidence interval for the median that assumes no distribution: the narrowest pair of values that
 * encloses it with 90 % confidence. Fewer than five values cannot reach that, and give their whole range.
 */
export function medianInterval(values: readonly number[]): { low: number; high: number; confidence: number } {
  const sorted = values.toSorted((a, b) => a - b);
  const n = sorted.length;
  // Each value is below the true median with probability 1/2. The interval misses it if at most `dropped`
  // values are on one side, which has the binomial probability `tail`.
  let [dropped, term, tail] = [0, 2 ** -n, 2 ** -n];
  for (; ; dropped++, tail += term) {
    term *= (n - dropped) / (dropped + 1);
    if (1 - 2 * (tail + term) < CONFIDENCE_WANTED) break;
  }
  const [low = Number.NaN, high = Number.NaN] = [sorted[dropped], sorted[n - 1 - dropped]];
  return { low, high, confidence: 1 - 2 * tail };
}

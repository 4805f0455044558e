let originMs = performance.timeOrigin;

/** Returns the wall-clock time at which `performance.now()` was 0. */
export function wallOriginMs(): number {
  // `performance.timeOrigin` is more precise than `Date.now()`, so keep it until the wall clock is stepped.
  const measuredMs = Date.now() - performance.now();
  if (Math.abs(measuredMs - originMs) > 2) originMs = measuredMs;
  return originMs;
}

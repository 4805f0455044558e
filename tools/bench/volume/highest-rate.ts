const SHORT_TRIALS = 4;
const FULL_TRIALS = 3;

/**
 * Returns the highest rate that held for a full trial, or 0. Short trials double or halve the rate and then bisect.
 * They can miss a rare stall, so full trials confirm their result, each a quarter lower than the last.
 */
export async function highestRate(
  first: { readonly rate: number; readonly held: boolean },
  holds: (rate: number, trial: 'short' | 'full') => Promise<boolean>,
): Promise<number> {
  const confirmed = first.held ? first.rate : 0;
  let [low, high] = [confirmed, first.held ? Infinity : first.rate];
  for (let trial = 0; trial < SHORT_TRIALS || high === Infinity; trial++) {
    const rate = high === Infinity ? 2 * low : Math.ceil((low + high) / 2);
    if (await holds(rate, 'short')) low = rate;
    else high = rate;
  }
  for (let trial = 0; trial < FULL_TRIALS && low > confirmed; trial++, low = Math.floor(0.75 * low))
    if (await holds(low, 'full')) return low;
  return confirmed;
}

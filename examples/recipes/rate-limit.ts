import { type Circlet, CircletError } from 'circlet/client';

/** Counts a request. Returns 0 if it is within the limit, or else the seconds until the window ends. */
export async function secondsToWait(
  circlet: Circlet,
  caller: string,
  max: number,
  windowSeconds: number,
): Promise<number> {
  try {
    await circlet.atomic('rates').increment(caller, 1, { max, ttlSeconds: windowSeconds });
    return 0;
  } catch (error) {
    if (!(error instanceof CircletError && error.code === 'out_of_range')) throw error;
    return Math.max(1, error.problem?.ttlSeconds ?? windowSeconds);
  }
}

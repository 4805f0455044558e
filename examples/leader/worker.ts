import { setTimeout } from 'node:timers/promises';
import { type Circlet, CircletError } from 'circlet/client';

/** A leader that crashes is replaced after this long. */
const LEASE_SECONDS = 5;
const JOB_EVERY_MS = 100;

export interface Job {
  /** Pass it to whatever the job writes, so that a former leader is refused there. */
  readonly token: bigint;
  readonly format: 'csv' | 'pdf';
}

/** Runs the job again and again while this worker is the leader, and stands by while another is. It ends on the signal. */
export async function work(
  circlet: Circlet,
  address: string,
  run: (job: Job) => void,
  signal: AbortSignal,
): Promise<void> {
  // Every worker follows the flags, so a new leader has them at once.
  await using flags = await circlet.atomic<boolean>('flags').mirror({ prefix: 'reports/' });
  while (!signal.aborted) {
    try {
      await using lock = await circlet
        .atomic('leaders')
        .lock('reports', { value: address, ttlSeconds: LEASE_SECONDS, signal });
      while (!signal.aborted && !lock.signal.aborted) {
        run({ token: lock.token, format: flags.get('reports/pdf') === true ? 'pdf' : 'csv' });
        await setTimeout(JOB_EVERY_MS);
      }
    } catch (error) {
      // A leader that has lost the lock stands for election again.
      if (!(error instanceof CircletError && ['lock_lost', 'aborted'].includes(error.code))) throw error;
    }
  }
}

/** Yields the leader's address whenever the leader changes, and undefined while there is none. */
export async function* follow(circlet: Circlet): AsyncGenerator<string | undefined, void> {
  for await (const leader of circlet.atomic('leaders').watchHolder('reports')) yield leader?.value;
}

import { CircletError } from '@circlet/client/index.ts';
import { explain, explaining } from '../output/failure.ts';
import { sayError } from '../output/terminal.ts';
import { warnOnSignal } from './signals.ts';
import { withRetry } from './with-retry.ts';

interface WritePlan {
  /** What the command does, as in "cannot write users/alice". */
  readonly action: string;
  readonly idempotencyKey: string | undefined;
  /** Advice on how to repeat the write if its outcome is unknown. */
  readonly repeatHint: string;
  readonly retryFor: number;
}

/** An earlier attempt may itself have caused these refusals, or may still be applied when the key has changed. */
const DEPENDS_ON_VALUE = ['precondition_failed', 'out_of_range', 'wrong_type'];

/** Sends a write that may be conditional, and retries it while that is safe. Its failure covers all attempts. */
export async function sendWrite<T>(
  send: () => Promise<T>,
  { action, idempotencyKey, repeatHint, retryFor }: WritePlan,
): Promise<T> {
  warnOnSignal(() => sayError(`interrupted. The write may have happened, or appear later. ${repeatHint}`));
  let unknownOutcome: CircletError | undefined;
  const attempt = async (): Promise<T> => {
    try {
      return await send();
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;
      if (DEPENDS_ON_VALUE.includes(error.code) && unknownOutcome !== undefined)
        throw explain(action, unknownOutcome, 'A read does not rule that out.');
      // Without an idempotency key, another attempt could be a second write.
      if (error.outcome === 'unknown' && idempotencyKey === undefined)
        throw explain(action, error, repeatHint);
      if (error.outcome === 'unknown') unknownOutcome = error;
      throw error;
    }
  };
  const written = withRetry(attempt, retryFor).catch((error: unknown) => {
    // "Nothing was written" would hold only for the last attempt.
    throw error instanceof CircletError && error.outcome === 'none' ? (unknownOutcome ?? error) : error;
  });
  return await explaining(action, written, repeatHint);
}

import { CircletError } from './errors.ts';
import { RETRYABLE_STATUS } from './problems.ts';

/**
 * Whether a coordinator has refused a request that it would refuse again, for example for lack of a right. No other
 * response ends a watch, a wait for a lock or another long-lived call. The status alone does not tell: a proxy responds
 * with 404 while it has no backend, and with 401 or a login page while its identity provider is down.
 */
export function isFinalRefusal(error: unknown): boolean {
  if (!(error instanceof CircletError) || !error.problem?.type?.startsWith('urn:circlet:problem:'))
    return false;
  const { status = 500, retryable } = error;
  return status < 500 && !retryable && !RETRYABLE_STATUS.has(status);
}

const TRANSIENT_CODES = new Set(['deadline_exceeded', 'token_failed', 'unexpected_response']);

/** Whether a long-lived call goes on after this error. It ends on a final refusal, an abort and the caller's own mistakes. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof CircletError) || isFinalRefusal(error)) return false;
  return error.retryable || error.status !== undefined || TRANSIENT_CODES.has(error.code);
}

/** No coordinator asks for more, whereas a proxy's maintenance page may ask for an hour. */
const RETRY_AFTER_MS_MAX = 10_000;

/** How long a long-lived call honours the `Retry-After` of a transient error. */
export function pauseMsAfter({ retryAfterMs = 0 }: CircletError): number {
  return Math.min(retryAfterMs, RETRY_AFTER_MS_MAX);
}

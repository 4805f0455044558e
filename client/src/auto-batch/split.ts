import type * as wire from '@circlet/shared/api/objects.ts';
import { fromBase64, toUtf8 } from '../bytes.ts';
import { asCircletError, CircletError } from '../errors.ts';
import { lacksRoom, responseError } from '../problems.ts';
import { batchJson } from '../responses.ts';
import type { TransportResponse } from '../transport/transport.ts';
import type { Operation } from './operation.ts';

/** The batch has not applied the operation, and only a request of its own can tell its result. */
export const ALONE = 'alone';

export type Part = TransportResponse | CircletError | typeof ALONE;

export interface Split {
  /** One for each operation. */
  readonly parts: readonly Part[];
  /** Set if further batches to this URL would fare no better. */
  readonly refusal?: string | undefined;
}

/** Turns the response to a batch into what each of its requests would have received. */
export function split(response: TransportResponse, operations: readonly Operation[]): Split {
  // No coordinator redirects, so a 3xx is a proxy's refusal, as with a login page.
  if (response.status >= 300) return splitFailure(response, operations);
  let results: readonly wire.BatchResult[];
  try {
    results = batchJson(response, operations.length) as readonly wire.BatchResult[];
  } catch (thrown) {
    const error = asCircletError(thrown);
    // Nothing says what became of the writes. Each gets its own error, on which its call records the outcome.
    const parts = operations.map(({ op }) => (op === 'get' ? ALONE : new CircletError(error.message, error)));
    return { parts, refusal: error.message };
  }
  return { parts: results.map((result) => (needsOwnRequest(result) ? ALONE : responseOf(result, response))) };
}

/** These depend on the options or the token of a call, and not on the route. */
const REFUSALS_OF_CALLS = ['invalid_parameter', 'unauthorized'];

/** A failure that may pass, or that leaves a write in doubt, goes to each call, which retries by its own rules. */
function splitFailure(response: TransportResponse, operations: readonly Operation[]): Split {
  const error = responseError(response, false);
  const isRefused = !error.retryable && response.status < 500;
  const mayGetSucceed = !error.retryable || lacksRoom(error);
  const isOfRoute = (isRefused && !REFUSALS_OF_CALLS.includes(error.code)) || response.status === 501;
  return {
    parts: operations.map(({ op }) => (isRefused || (op === 'get' && mayGetSucceed) ? ALONE : response)),
    refusal: isOfRoute ? `The response was ${error.code} (${response.status}).` : undefined,
  };
}

/**
 * A batch words a 400 and a 413 in its own terms, has less room for values and siblings, and omits the `Retry-After` of
 * `history_full`.
 */
function needsOwnRequest({ status, siblingsOmitted = 0, problem }: wire.BatchResult): boolean {
  return status === 400 || status === 413 || siblingsOmitted > 0 || problem?.code === 'history_full';
}

/** A single request that fails with one of these has `Retry-After`, which is a second or more. */
const PASSING = ['overloaded', 'not_ready', 'clock_off'];

function responseOf(result: wire.BatchResult, batch: TransportResponse): TransportResponse | typeof ALONE {
  const body = bodyOf(result);
  // Only a get has a value, so it can be repeated.
  if (body === undefined) return ALONE;
  const { lastModified, problem } = result;
  const fields = {
    'circlet-trace-id': batch.headers['circlet-trace-id'],
    'retry-after': PASSING.includes(problem?.code ?? '') ? (batch.headers['retry-after'] ?? 1) : undefined,
    'circlet-context': result.context,
    'circlet-etag': result.etag,
    'circlet-revision': result.revision,
    'content-type': result.contentType,
    // The header has whole seconds.
    'last-modified': lastModified && new Date(lastModified).toUTCString(),
    'circlet-ttl': result.ttlSeconds,
    'circlet-expires': result.expiresAt,
    'circlet-degraded': result.degraded,
    'circlet-replayed': result.replayed,
    'circlet-superseded': result.superseded,
    'circlet-existed': result.existed,
    'circlet-reconcile': result.reconcile,
    'circlet-warning': result.warning,
  };
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(fields)) if (value !== undefined) headers[name] = `${value}`;
  for (const [name, text] of Object.entries(result.meta ?? {})) headers[`circlet-meta-${name}`] = text;
  return { status: result.status, headers, body };
}

/** Undefined if the value is missing or damaged. */
function bodyOf({
  status,
  problem,
  conflict,
  siblings,
  valueBase64,
}: wire.BatchResult): Uint8Array | undefined {
  if (status === 200) return typeof valueBase64 === 'string' ? fromBase64(valueBase64) : undefined;
  const json = status === 300 ? { conflict, siblings } : problem;
  return json === undefined ? new Uint8Array(0) : toUtf8(JSON.stringify(json));
}

import { abortable } from './abort.ts';
import { Coordinators } from './coordinators.ts';
import { abortError, CircletError, invalidParameter, withOutcome } from '../errors.ts';
import { responseError } from '../problems.ts';
import { pause, type RetryPolicy } from './retry.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from './transport.ts';
import type { RequestOptions } from '../types.ts';

export interface HttpOptions {
  readonly urls: readonly string[];
  readonly transport: Transport;
  readonly retry: RetryPolicy;
  readonly token: string | (() => string | undefined | Promise<string | undefined>) | undefined;
  readonly traceparent: (() => string | undefined) | undefined;
  /** The clock that decides how long a failed coordinator is avoided. */
  readonly now?: (() => number) | undefined;
}

export interface Call {
  readonly method: TransportRequest['method'];
  readonly path: string;
  readonly headers?: Readonly<Record<string, string | number | undefined>> | undefined;
  readonly body?: Uint8Array | undefined;
  readonly isWrite: boolean;
  /** The request may be repeated after an attempt whose outcome is unknown. */
  readonly idempotent: boolean;
  /** A write of an atomic key, which recognises a repeat by its receipt. */
  readonly hasReceipt?: boolean | undefined;
  /** A 404 is a result, not an error. */
  readonly mayBeMissing?: boolean;
}

/** Internal. `isFinal` lets the session receive an error that it can handle itself, without retries. */
export interface SendOptions extends RequestOptions {
  readonly isFinal?: (error: CircletError) => boolean;
}

export interface Reply extends TransportResponse {
  /** An earlier attempt at this write may have been applied. */
  readonly afterUnknown: boolean;
}

const TIMEOUT_MS_DEFAULT = 5_000;

/** The coordinator responds at its deadline. The network and a busy machine add a little. */
const GRACE_MS = 2_000;

/** An atomic key keeps a receipt for ten minutes. The other five are a margin for slow requests. */
const RECEIPT_MS = 5 * 60_000;

/** Sends a request with authentication, failover and retries. */
export class Http {
  readonly retry: RetryPolicy;
  readonly #options: HttpOptions;
  readonly #coordinators: Coordinators;
  readonly #now: () => number;

  constructor(options: HttpOptions) {
    this.retry = options.retry;
    this.#options = options;
    this.#now = options.now ?? (() => Date.now());
    this.#coordinators = new Coordinators(options.urls);
  }

  /** Throws a CircletError for a status of 400 or more. Its outcome covers all attempts. */
  async send(call: Call, options: SendOptions): Promise<Reply> {
    const progress = { mayBeApplied: false };
    try {
      return await this.#attempts(call, options, progress);
    } catch (error) {
      throw call.isWrite ? withOutcome(error, progress.mayBeApplied ? 'unknown' : 'none') : error;
    }
  }

  async #attempts(call: Call, options: SendOptions, progress: { mayBeApplied: boolean }): Promise<Reply> {
    const { method, path, body, isWrite } = call;
    const { signal } = options;
    const timeoutMs = checkedTimeout(options.timeoutMs) + GRACE_MS;
    const traceparent = options.traceparent ?? this.#options.traceparent?.();
    const fixedHeaders = checkedHeaders({ traceparent, ...call.headers });
    const order = this.#coordinators.order(this.#now());
    const unreachable = new Map<string, string>();
    const repeatUntilMs = call.hasReceipt ? this.#now() + RECEIPT_MS : Number.POSITIVE_INFINITY;
    let anySent = false;
    // A coordinator's error response explains a failure better than another URL's being unreachable.
    let lastResponseError: CircletError | undefined;
    let error: CircletError | undefined;
    for (let attempt = 1; ; attempt++) {
      const coordinator = order[(attempt - 1) % order.length] as (typeof order)[number];
      const base = coordinator.url;
      const headers = { ...fixedHeaders, ...(await this.#authorization(signal)) };
      if (signal?.aborted) throw abortError(signal);
      if (error !== undefined && progress.mayBeApplied && this.#now() > repeatUntilMs) throw error;
      // The key then keeps a receipt of a refusal too, so that the earlier attempt cannot be applied later.
      if (call.hasReceipt && progress.mayBeApplied) headers['circlet-retry'] = 'true';
      let failsOver = false;
      try {
        const request = { method, base, path, headers, body, timeoutMs, signal };
        const response = await this.#options.transport.send(request);
        coordinator.onResponse();
        if (response.status < 400 || (response.status === 404 && call.mayBeMissing))
          return { ...response, afterUnknown: progress.mayBeApplied };
        error = responseError(response, isWrite);
        lastResponseError = error;
        progress.mayBeApplied ||= error.outcome === 'unknown';
        if (response.headers['circlet-final'] === 'true') progress.mayBeApplied = false;
      } catch (thrown) {
        const sent = !(thrown instanceof TransportError) || thrown.sent;
        progress.mayBeApplied ||= isWrite && sent;
        if (signal?.aborted) throw abortError(signal);
        if (!(thrown instanceof TransportError)) throw thrown;
        coordinator.onFailure(this.#now());
        anySent ||= sent;
        unreachable.set(base, `${base}: ${thrown.message}`);
        const code = anySent ? 'no_response' : 'unreachable';
        error = new CircletError([...unreachable.values()].join('; '), { code, retryable: true });
        failsOver = attempt < order.length;
      }
      if (!error.retryable || (progress.mayBeApplied && !call.idempotent)) throw error;
      if (options.isFinal?.(error)) throw error;
      if (failsOver) continue;
      const delayMs = this.retry.delayMs(attempt, error.retryAfterMs);
      if (delayMs === undefined) throw error.code === 'unreachable' ? (lastResponseError ?? error) : error;
      await pause(delayMs, signal);
    }
  }

  /** A token function runs for each attempt, because a token can expire between two. */
  async #authorization(signal: AbortSignal | undefined): Promise<Record<string, string>> {
    const source = this.#options.token;
    const token = typeof source === 'function' ? await abortable(callForToken(source), signal) : source;
    if (token === undefined) return {};
    if (typeof token !== 'string' || !/^[\x21-\x7e]+$/.test(token))
      throw invalidParameter(
        'The token must be one or more visible ASCII characters, without "Bearer " and without a trailing line break.',
      );
    return { authorization: `Bearer ${token}` };
  }
}

async function callForToken(source: () => unknown): Promise<unknown> {
  try {
    return await source();
  } catch (cause) {
    throw new CircletError('The token function failed (see error.cause).', { code: 'token_failed', cause });
  }
}

/** The longest delay that timers take. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1 - GRACE_MS;

function checkedTimeout(timeoutMs = TIMEOUT_MS_DEFAULT): number {
  if (Number.isInteger(timeoutMs) && timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX) return timeoutMs;
  throw invalidParameter('timeoutMs must be a positive whole number of milliseconds.');
}

/** `fetch` would reject a bad header as it does a network failure, and quote the value. */
function checkedHeaders(given: NonNullable<Call['headers']>): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined) continue;
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name))
      throw invalidParameter(`${JSON.stringify(name)} is not a valid header name.`);
    if (!/^[\t\x20-\x7e\x80-\xff]*$/.test(`${value}`))
      throw invalidParameter(`The header ${name} must be Latin-1 text without control characters.`);
    headers[name.toLowerCase()] = `${value}`;
  }
  return headers;
}

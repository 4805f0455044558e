import type { IncomingMessage } from '../../node/builtins.ts';
import type { Admission } from '../../core/admission/admission.ts';
import { CapacityShare } from '../../core/admission/capacity.ts';
import type { Tenant } from '../../core/admission/tenant.ts';
import { ByteAccumulator, NO_PREFIX } from './byte-accumulator.ts';
import { CLIENT_GONE, Refused } from '../../service/problems.ts';

/**
 * For each request with `Expect: 100-continue`, a function that sends the 100 response. It is called only
 * after the headers have passed every check, so a rejected body is never sent.
 */
export const continueSenders = new WeakMap<IncomingMessage, () => void>();

export interface BodyOptions {
  /** How many copies of the body the handler will hold. Default: 1. */
  readonly copies?: number;
  /** Bytes to put before the body, which saves the handler a copy. They do not count against any limit. */
  readonly prefix?: Uint8Array;
}

/**
 * Reads request bodies, with a limit for each body and a budget for all large bodies together. Beyond either,
 * it drops the bytes received so far and discards the rest, so the connection stays usable and the memory is
 * freed.
 */
export class BodyReader {
  private readonly admission: Admission;
  /** The time by which all bodies rejected so far should have been retried. */
  private retriesDueMs = 0;

  constructor(admission: Admission) {
    this.admission = admission;
  }

  /** Returns a budget share for one request, which holds it until the response is ready. */
  share(tenant: Tenant): CapacityShare {
    return new CapacityShare(this.admission.bodies, tenant);
  }

  /**
   * Reads a body. One of known length is admitted whole or rejected unread, or concurrent
   * uploads could all fail halfway.
   */
  read(
    incoming: IncomingMessage,
    bytesMax: number,
    share: CapacityShare,
    { copies = 1, prefix }: BodyOptions,
  ): Promise<Uint8Array> {
    const announced = Number(incoming.headers['content-length'] ?? 0);
    if (announced > bytesMax) return Promise.reject(tooLarge(bytesMax));
    // Node ends a request without a body before it is read (`optimizeEmptyRequests`).
    if (announced === 0 && incoming.headers['transfer-encoding'] === undefined && incoming.readableEnded)
      return Promise.resolve(prefix ?? NO_PREFIX);
    // The connection closed while the request was queued, so no `close` event will follow.
    if (incoming.destroyed) return Promise.reject(connectionClosed());
    const reserve = (bytes: number): boolean => this.admission.admitBody(share, bytes, copies);
    if (!reserve(announced)) return Promise.reject(this.overloaded(announced));
    continueSenders.get(incoming)?.();
    return new Promise((resolve, reject) => {
      let body: ByteAccumulator | undefined = new ByteAccumulator(announced, prefix);
      const settle = (makeError: (() => Refused) | undefined) => {
        // Every message eventually emits `close`, and an Error is costly, so create one only when it is
        // needed.
        if (body === undefined) return;
        if (makeError === undefined) resolve(body.toBytes());
        else reject(makeError());
        body = undefined;
      };
      incoming.on('data', (chunk: Buffer) => {
        if (body === undefined) return;
        body.add(chunk);
        if (body.length > bytesMax) settle(() => tooLarge(bytesMax));
        else if (!reserve(body.length)) settle(() => this.overloaded(bytesMax));
      });
      incoming.on('end', () => settle(undefined));
      incoming.on('error', () => settle(connectionClosed));
      incoming.on('close', () => settle(connectionClosed));
    });
  }

  /**
   * Builds the 429 for a body that does not fit. A rejected body must still be drained from its connection,
   * so Retry-After spreads out the retries. Otherwise a thousand clients would send half a gigabyte a second
   * and starve the admitted writes.
   */
  private overloaded(bytes: number): Refused {
    const nowMs = performance.now();
    const waitMs = Math.max(0, this.retriesDueMs - nowMs) + bytes / RETRIED_BYTES_PER_MS;
    const retryAfterMs = Math.min(RETRY_AFTER_MS_MAX, waitMs);
    this.retriesDueMs = nowMs + retryAfterMs;
    return new Refused({
      code: 'overloaded',
      detail:
        'This coordinator is receiving too many request bodies; nothing was written. Retry after the time in Retry-After.',
      outcome: 'none',
      retryAfterMs,
    });
  }
}

function tooLarge(bytesMax: number): Refused {
  return new Refused({
    code: 'value_too_large',
    detail: `The body is larger than ${bytesMax} bytes, the limit for this request.`,
  });
}

const RETRIED_BYTES_PER_MS = (16 * 1024 * 1024) / 1_000;
const RETRY_AFTER_MS_MAX = 10_000;

function connectionClosed(): Refused {
  return new Refused(CLIENT_GONE);
}

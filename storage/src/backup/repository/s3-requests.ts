import { setTimeout as pause } from 'node:timers/promises';

/** A failure whose message is fit for users. */
export class Failure extends Error {
  readonly transient: boolean;

  constructor(message: string, transient = false) {
    super(message);
    this.transient = transient;
  }
}

/** Refusals that the next attempt may not meet. The SDK corrects its clock after a skewed request. */
const TRANSIENT = new Set([
  'BadDigest',
  'IDPCommunicationError',
  'IncompleteBody',
  'InternalError',
  'OperationAborted',
  'RequestTimeTooSkewed',
  'RequestTimeout',
  'SlowDown',
  'Throttling',
]);

const REASONS: Readonly<Record<string, string>> = {
  AccessDenied: 'the store denied access',
  AuthorizationHeaderMalformed: 'the bucket is not in the region of AWS_REGION',
  BadDigest: 'the data was damaged on its way to the store',
  ExpiredToken: 'the credentials have expired',
  InvalidAccessKeyId: 'the store does not know the access key',
  InvalidPart: 'the store lost a part of the upload',
  NoSuchBucket: 'the bucket does not exist',
  NoSuchUpload: 'the store no longer has the upload',
  PermanentRedirect: 'the bucket is not in the region of AWS_REGION',
  SignatureDoesNotMatch: 'the secret key is wrong',
  TimeoutError: 'the store did not answer in time',
};

/** Repeats requests that fail for a passing reason. */
export class Requests {
  readonly #pausesMs: readonly number[];

  constructor(pausesMs: readonly number[]) {
    this.#pausesMs = pausesMs;
  }

  /** Rejects with the last attempt's error, or with the signal's reason. */
  async send<T>(attempt: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    for (let failures = 0; ; failures++) {
      try {
        return await attempt();
      } catch (error) {
        await this.backOff(error, failures, signal);
      }
    }
  }

  /** Waits until the next attempt is due, or throws if there is to be none. */
  async backOff(error: unknown, earlierFailures: number, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    const pauseMs = this.#pausesMs[earlierFailures];
    if (pauseMs === undefined || !isTransient(error)) throw error;
    // Nodes back up at the same time, and should not come back to a busy store together.
    await pause(pauseMs * (0.75 + Math.random() / 2), undefined, { signal }).catch(() =>
      signal?.throwIfAborted(),
    );
  }
}

export function isTransient(error: unknown): boolean {
  if (error instanceof Failure) return error.transient;
  const [status, code] = [statusOf(error), codeOf(error)];
  if (status === undefined || status < 300) return !/CERT|^ENOTFOUND$|^EPROTO$/.test(code);
  return (status >= 500 && status !== 501) || status === 408 || status === 429 || TRANSIENT.has(code);
}

/** Returns the error code of the store or the system, or else the HTTP status. */
export function codeOf(error: unknown): string {
  const { code, name } = error as NodeJS.ErrnoException;
  const found = typeof code === 'string' ? code : name;
  const status = statusOf(error);
  if (/^[\w.]{1,40}$/.test(found) && !/^(Error|Unknown(Error)?)$/.test(found)) return found;
  return status === undefined ? 'unknown error' : `HTTP ${status}`;
}

/** Makes the error that users see. It has no `cause`, because a store's errors can quote the key and the token. */
export function explained(verb: string, location: string, error: unknown): Error {
  const ascii = location.replaceAll(/[^ -~]/g, '?');
  const shown = ascii.length > 90 ? `${ascii.slice(0, 40)}...${ascii.slice(-47)}` : ascii;
  return new Error(`cannot ${verb} ${shown}: ${reasonOf(error)}`);
}

function reasonOf(error: unknown): string {
  if (error instanceof Failure) return error.message;
  const code = codeOf(error);
  const otherwise =
    (statusOf(error) ?? 0) >= 300 ? 'the store refused the request' : 'the connection to the store failed';
  return `${REASONS[code] ?? otherwise} (${code})`;
}

function statusOf(error: unknown): number | undefined {
  return (error as { $metadata?: { httpStatusCode?: number } }).$metadata?.httpStatusCode;
}

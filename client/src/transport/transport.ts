/** One HTTP exchange. Failover, retries and authentication happen above it. */
export interface Transport {
  /**
   * Resolves with a response of any status. Rejects with a TransportError when there is no complete response.
   */
  send(request: TransportRequest): Promise<TransportResponse>;
  /**
   * Resolves as soon as a response of any status begins. Watches need it. The request's signal closes the connection,
   * also when the client has waited long enough.
   */
  stream?(request: StreamRequest): Promise<TransportStream>;
  /** Closes the idle connections to a coordinator that has not responded, so that the next request opens a new one. */
  closeIdle?(base: string): void;
  /**
   * Set this if one `send` can reach the server twice. Browsers, Deno and Bun repeat a `fetch` whose reused
   * connection ends before the response.
   */
  readonly mayResend?: boolean | undefined;
}

export interface TransportRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
  /** The coordinator's URL, without a trailing slash. */
  readonly base: string;
  /** The path and query, percent-encoded. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | undefined;
  /** How long to wait for the response to begin, or to continue. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

export interface TransportResponse {
  readonly status: number;
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/** A GET whose response does not end. */
export interface StreamRequest extends Pick<TransportRequest, 'base' | 'path' | 'headers'> {
  readonly signal: AbortSignal;
}

export interface TransportStream extends Omit<TransportResponse, 'body'> {
  /** The next part of the body, or undefined at its end. Rejects with a TransportError when the connection breaks. */
  read(): Promise<Uint8Array | undefined>;
}

export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

export class TransportError extends Error {
  override name = 'TransportError';
  /** False only if the request certainly did not reach the server. */
  readonly sent: boolean;
  /** How long the server was silent, if that is why the transport gave up. */
  readonly silentMs: number | undefined;

  constructor(message: string, sent: boolean, silentMs?: number) {
    super(message);
    this.sent = sent;
    this.silentMs = silentMs;
  }
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'the connection was reset',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'the host name could not be looked up',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'no route to network',
  ETIMEDOUT: 'the connection timed out',
  EPIPE: 'the connection was closed',
  UND_ERR_CONNECT_TIMEOUT: 'the connection timed out',
  UND_ERR_SOCKET: 'the connection was closed',
};

export function reasonOf(code: string): string | undefined {
  return REASONS[code];
}

export function concat(chunks: readonly Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    joined.set(chunk, at);
    at += chunk.length;
  }
  return joined;
}

/** Far above the largest response of a coordinator. It keeps another server at that address from exhausting memory. */
export const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
export const TOO_LARGE = `the response is larger than ${RESPONSE_BYTES_MAX} bytes`;

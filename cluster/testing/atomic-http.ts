import { setTimeout as delay } from 'node:timers/promises';

/** Requests for atomic keys over plain HTTP, so that a test sees the server's responses and not a client's. */
export interface AtomicCall {
  readonly method: 'GET' | 'PUT' | 'PATCH' | 'DELETE';
  /** `bucket/key` */
  readonly key: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface AtomicReply {
  readonly status: number;
  readonly text: string;
  readonly etag: string | null;
  /** 0 if the response has none. */
  readonly revision: bigint;
  /** Only the response to a DELETE has it. */
  readonly existed?: boolean;
}

const ATTEMPT_MS = 2_000;
const RETRY_PAUSE_MS = 50;
const GIVE_UP_MS = 60_000;

export async function send(url: string, call: AtomicCall, signal?: AbortSignal): Promise<AtomicReply> {
  const { method, key, headers = {}, body = null } = call;
  const response = await fetch(`${url}/v1/atomic/${key}`, { method, headers, body, signal: signal ?? null });
  return {
    status: response.status,
    text: await response.text(),
    etag: response.headers.get('etag'),
    revision: BigInt(response.headers.get('circlet-revision') ?? 0),
    ...(method === 'DELETE' && { existed: response.headers.get('circlet-existed') === 'true' }),
  };
}

/** A PATCH that adds 1, as request number `sequence` of this writer. */
export function increment(key: string, writer: string, sequence: number): AtomicCall {
  return {
    method: 'PATCH',
    key,
    headers: {
      'content-type': 'application/json',
      'idempotency-key': writer,
      'circlet-sequence': String(sequence),
    },
    body: JSON.stringify({ operations: [{ op: 'increment', path: [], by: 1 }] }),
  };
}

/** Repeats each call until it gets a final response, and moves to the next coordinator after every failure. */
export class RetryingCaller {
  /** The reason of each failed attempt. */
  readonly failures: string[] = [];
  private readonly urls: readonly string[];
  private readonly home: number;

  /** Every call goes to coordinator number `home` first. */
  constructor(urls: readonly string[], home: number) {
    this.urls = urls;
    this.home = home;
  }

  async send(call: AtomicCall): Promise<AtomicReply> {
    const deadline = performance.now() + GIVE_UP_MS;
    for (let next = this.home; performance.now() < deadline; next++) {
      const url = this.urls[next % this.urls.length] ?? '';
      const reply = await send(url, call, AbortSignal.timeout(ATTEMPT_MS)).catch(String);
      if (typeof reply !== 'string' && reply.status <= 500 && reply.status !== 429) return reply;
      this.failures.push(typeof reply === 'string' ? reply : reply.text);
      await delay(RETRY_PAUSE_MS);
    }
    throw new Error(`no final response within ${GIVE_UP_MS} ms: ${this.failures.at(-1)}`);
  }
}

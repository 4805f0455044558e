import { fetchTransport } from '@circlet/client/transport/fetch-transport.ts';
import { type Call, Http, type Reply } from '@circlet/client/transport/http.ts';
import * as Raw from '@circlet/client/index.ts';
import { nodeTransport } from '@circlet/client/transport/node-transport.ts';
import { rawClient } from '@circlet/client/raw.ts';
import { RetryPolicy } from '@circlet/client/transport/retry.ts';
import { bufferOf } from '../support/client-results.ts';
import { type Explained, explainRequest } from '../support/explained.ts';
import { putBatch } from '../support/put-batch.ts';
import { type CircletError, errorOf, UnexpectedAnswerError } from './errors.ts';
import {
  type Bucket,
  bucketOf,
  type ClusterInfo,
  clusterOf,
  type GetResult,
  getResultOf,
  type KeyPage,
  keyPageOf,
  type Location,
  type NodeInfo,
  nodeOf,
  type WriteResult,
} from './results.ts';

export type { Explained };
export {
  CircletError,
  LostAnswerError,
  ProblemError,
  UnexpectedAnswerError,
  UnreachableError,
} from './errors.ts';

export interface Quorum {
  readonly r?: string;
  readonly w?: string;
  readonly pr?: string;
  readonly pw?: string;
  readonly sloppy?: boolean;
}

export interface Transport {
  /** What it throws reaches the caller. */
  send(request: {
    readonly method: 'GET' | 'PUT' | 'DELETE' | 'POST';
    /** Scheme and authority, perhaps a path prefix; no slash at the end. */
    readonly base: string;
    /** Path and query, already encoded. */
    readonly path: string;
    readonly headers: Readonly<Record<string, string>>;
    readonly body: Uint8Array | undefined;
    /** Give up once nothing has moved in either direction for so long. */
    readonly silenceMsMax: number;
  }): Promise<{
    readonly status: number;
    readonly headers: Readonly<Record<string, string>>;
    readonly body: Buffer;
  }>;
  close(): void;
}

export interface ClientOptions {
  readonly urls: readonly string[];
  /** The coordinator's deadline for a call; without it, the coordinator's own default. */
  readonly timeoutMs?: number | undefined;
  readonly quorum?: Quorum;
  readonly transport?: Transport;
  readonly now?: () => number;
}

export interface PutOptions {
  readonly contentType?: string | undefined;
  readonly meta?: Readonly<Record<string, string>>;
  readonly context?: string | undefined;
  /** Makes repeating the call safe: the cluster takes all its attempts for one write. */
  readonly idempotencyKey?: string | undefined;
  /** Numbers the writes of the writer that `idempotencyKey` then names. */
  readonly sequence?: number | undefined;
  /** Write only where the coordinator's read finds no live value. A check, no compare-and-set. */
  readonly ifAbsent?: boolean;
  readonly ifMatch?: string | undefined;
  /** After so many seconds the value is gone; 0 keeps it though its bucket says otherwise. */
  readonly ttlSeconds?: number | undefined;
}

export interface DeleteOptions {
  readonly context?: string | undefined;
  readonly idempotencyKey?: string | undefined;
  readonly sequence?: number | undefined;
}

export interface BatchPut {
  readonly bucket: string;
  readonly key: string;
  readonly value: Uint8Array | string;
  readonly contentType?: string;
  readonly context?: string;
  readonly idempotencyKey?: string;
  readonly sequence?: number;
  readonly ttlSeconds?: number;
}

/** The earlier client's interface on top of `@circlet/client`, which new code should use. It fails over, and never waits to retry. */
export class CircletClient {
  readonly #raw: Raw.RawClient;
  readonly #defaults: Raw.CallOptions;
  readonly #transport: Transport | undefined;

  constructor({ urls, timeoutMs, quorum, transport, now = Date.now }: ClientOptions) {
    this.#transport = transport;
    this.#defaults = { ...(quorum as Raw.QuorumOptions), timeoutMs };
    const retry = new RetryPolicy(false);
    const options = {
      urls,
      retry,
      now,
      transport: adapted(transport, now),
      token: undefined,
      traceparent: undefined,
    };
    this.#raw = rawClient(new CautiousHttp(options), this.#defaults);
  }

  async get(
    bucket: string,
    key: string,
    { context }: { context?: string | undefined } = {},
  ): Promise<GetResult> {
    return getResultOf(await translated(this.#raw.get(bucket, key, { context })));
  }

  /** A string is stored as UTF-8. */
  async put(
    bucket: string,
    key: string,
    value: Uint8Array | string,
    options: PutOptions = {},
  ): Promise<WriteResult> {
    const { context, etag } = await translated(this.#raw.put(bucket, key, bufferOf(value), options));
    // Many web servers respond 204 to anything. Only a cluster that stored the value knows its context.
    if (context === undefined) throw new UnexpectedAnswerError('204 without a Circlet-Context', 'unknown');
    return { context, etag };
  }

  async delete(bucket: string, key: string, options: DeleteOptions = {}): Promise<WriteResult> {
    const { context, etag } = await translated(this.#raw.delete(bucket, key, options));
    return { context, etag };
  }

  /** Gets the key, or puts the value, and returns how the result came about. A problem without an explanation is thrown. */
  async explain(
    bucket: string,
    key: string,
    value: Uint8Array | string | undefined,
    { context }: { readonly context?: string | undefined },
  ): Promise<Explained> {
    return await translated(explainRequest(this.#raw, bucket, key, value, context));
  }

  /** Each put's result or its own error, in order. Throws when the batch as a whole failed. */
  async putBatch(puts: readonly BatchPut[]): Promise<(WriteResult | CircletError)[]> {
    const results = await translated(putBatch(this.#raw, puts, this.#defaults));
    return results.map((result) => (result instanceof Raw.CircletError ? errorOf(result) : result));
  }

  /** A page of the keys of a bucket, with their values if they are wanted. */
  async keys(
    bucket: string,
    {
      prefix,
      cursor,
      values,
    }: {
      readonly prefix?: string | undefined;
      readonly cursor?: string | undefined;
      readonly values: boolean;
    },
  ): Promise<KeyPage> {
    return keyPageOf(await translated(this.#raw.keyPage(bucket, { prefix, cursor, values })));
  }

  async cluster(): Promise<ClusterInfo> {
    return clusterOf(await translated(this.#raw.cluster()));
  }

  async nodes(): Promise<NodeInfo[]> {
    return (await translated(this.#raw.nodes())).map(nodeOf);
  }

  async locate(bucket: string, key: string): Promise<Location> {
    return await translated(this.#raw.locate(bucket, key));
  }

  /** The buckets that have properties. */
  async buckets(): Promise<Bucket[]> {
    return (await translated(this.#raw.buckets())).map(bucketOf);
  }

  async bucket(name: string): Promise<Bucket> {
    return bucketOf(await translated(this.#raw.getBucket(name)));
  }

  /** Replaces all properties of the bucket. */
  async setBucket(name: string, properties: Bucket['properties']): Promise<Bucket> {
    return bucketOf(await translated(this.#raw.setBucket(name, properties)));
  }

  /** Closes a transport that was passed in. The default one does not keep a process alive. */
  close(): void {
    this.#transport?.close();
  }
}

/** Does not send a conditional write to a second coordinator after it may have been applied. */
class CautiousHttp extends Http {
  override send(call: Call, options: Raw.RequestOptions): Promise<Reply> {
    const isConditional = (call.headers?.['if-match'] ?? call.headers?.['if-none-match']) !== undefined;
    return super.send(isConditional ? { ...call, idempotent: false } : call, options);
  }
}

function adapted(given: Transport | undefined, now: () => number): Raw.Transport {
  const standard = nodeTransport() ?? fetchTransport();
  return {
    async send(request) {
      const { method, base, path, headers, body, timeoutMs } = request;
      const response = await (given?.send({ method, base, path, headers, body, silenceMsMax: timeoutMs }) ??
        standard.send(request));
      // The new client refuses a response without any header of Circlet's, which a caller's transport need not pass on.
      const fields: Record<string, string> = { 'circlet-trace-id': '', ...response.headers };
      // It also measures a date in Retry-After against its own clock.
      const retryAtMs = /[a-z]/i.test(fields['retry-after'] ?? '')
        ? Date.parse(fields['retry-after'] ?? '')
        : Number.NaN;
      if (retryAtMs > 0) fields['retry-after'] = String(Math.max(0, Math.ceil((retryAtMs - now()) / 1000)));
      return { ...response, headers: fields };
    },
  };
}

async function translated<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    throw error instanceof Raw.CircletError ? errorOf(error) : error;
  }
}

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
  /** Sends one request. Errors that it throws reach the caller unchanged. */
  send(request: {
    readonly method: Raw.TransportRequest['method'];
    /** Scheme, authority and optional path prefix, without a trailing slash. */
    readonly base: string;
    /** Path and query, already encoded. */
    readonly path: string;
    readonly headers: Readonly<Record<string, string>>;
    readonly body: Uint8Array | undefined;
    /** The idle timeout: give up after this long without traffic in either direction. */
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
  /** Makes the call safe to repeat: the cluster treats all its attempts as one write. */
  readonly idempotencyKey?: string | undefined;
  /** The number of this write. With it, `idempotencyKey` identifies the writer instead of the write. */
  readonly sequence?: number | undefined;
  /** Needs `context`. This is not compare-and-set. */
  readonly ifMatch?: string | undefined;
  /** The value expires after this many seconds. 0 keeps it even if its bucket has a TTL. */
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

  /**
   * Gets the key, or puts the value, and returns the replica calls behind the result. Throws a problem that
   * has no explanation.
   */
  async explain(
    bucket: string,
    key: string,
    value: Uint8Array | string | undefined,
    { context }: { readonly context?: string | undefined },
  ): Promise<Explained> {
    return await translated(explainRequest(this.#raw, bucket, key, value, context));
  }

  /** Returns each put's result or error, in order. Throws if the whole batch failed. */
  async putBatch(puts: readonly BatchPut[]): Promise<(WriteResult | CircletError)[]> {
    const results = await translated(putBatch(this.#raw, puts, this.#defaults));
    return results.map((result) => {
      if (result instanceof Raw.CircletError) return errorOf(result);
      const { context, etag, superseded } = result;
      return { context, etag, ...(superseded && { superseded }) };
    });
  }

  /** Returns a page of a bucket's keys, optionally with their values. */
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

  /** Lists the buckets that have properties. */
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
    const isConditional = call.headers?.['if-match'] !== undefined;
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
      // `@circlet/client` refuses a response without a Circlet header, but a caller's transport need not pass
      // one on.
      const fields: Record<string, string> = { 'circlet-trace-id': '', ...response.headers };
      // It also compares a date in Retry-After with the system clock, so convert that to seconds with `now`.
      const retryAtMs = /[a-z]/i.test(fields['retry-after'] ?? '')
        ? Date.parse(fields['retry-after'] ?? '')
        : Number.NaN;
      if (retryAtMs > 0) fields['retry-after'] = String(Math.max(0, Math.ceil((retryAtMs - now()) / 1000)));
      return { ...response, headers: fields };
    },
    closeIdle: (base) => standard.closeIdle?.(base),
  };
}

async function translated<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    throw error instanceof Raw.CircletError ? errorOf(error) : error;
  }
}

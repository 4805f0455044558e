import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  AbortMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListMultipartUploadsCommand,
  type ListMultipartUploadsRequest,
  ListObjectsV2Command,
  type ListObjectsV2Output,
  type S3Client,
} from '@aws-sdk/client-s3';
import { NoSuchFile, type Repository } from './repository.ts';
import { type Connection, connectionOf } from './s3-client.ts';
import { type RetryClock, codeOf, explained, S3Failure, Retrier, statusOf } from './s3-requests.ts';
import { acknowledged, partsOf, Upload } from './s3-upload.ts';

export interface S3Limits {
  /** A write holds one part in memory, and a file has at most 10,000 parts. */
  readonly partBytes: number;
  /** An attempt fails when its connection has carried nothing for this long. */
  readonly idleMs: number;
  /** Times the attempts of a request. */
  readonly clock: RetryClock;
}

const LIMITS: S3Limits = {
  partBytes: 64 * 2 ** 20,
  idleMs: 30_000,
  clock: { now: () => performance.now(), pause: (ms, signal) => sleep(ms, undefined, { signal }) },
};
const PARALLEL_DELETES = 8;
const CHANGED = 'the file was replaced or deleted during the download';

/** Opens `s3://BUCKET[/PREFIX]` with the standard AWS variables in `env`. It sends no request yet. */
export function openS3(url: string, env: NodeJS.ProcessEnv, limits: Partial<S3Limits> = {}): Repository {
  const [, bucket, prefix = ''] = /^s3:\/\/([a-z\d][\w.-]{1,61}[a-z\d])(?:\/([^?#]*?)\/?)?$/i.exec(url) ?? [];
  // The message does not quote the URL, which may hold credentials.
  if (bucket === undefined || (prefix !== '' && !isPath(prefix)))
    throw new Error(
      'an S3 URL must be s3://BUCKET or s3://BUCKET/PREFIX, without credentials, a port or a query',
    );
  return new S3Repository(bucket, prefix, env, { ...LIMITS, ...limits });
}

/** Proxies and stores resolve empty parts and dots, so a path with them could lead out of the prefix. */
function isPath(path: string): boolean {
  return path.split('/').every((part) => !['', '.', '..'].includes(part));
}

class S3Repository implements Repository {
  readonly #bucket: string;
  /** Empty, or ends with a slash. */
  readonly #root: string;
  readonly #connection: Connection;
  readonly #client: S3Client;
  readonly #retrier: Retrier;
  readonly #partBytes: number;

  constructor(bucket: string, prefix: string, env: NodeJS.ProcessEnv, limits: S3Limits) {
    this.#bucket = bucket;
    this.#root = prefix === '' ? '' : `${prefix}/`;
    this.#connection = connectionOf(env, limits.idleMs);
    this.#client = this.#connection.client;
    this.#retrier = new Retrier(limits.clock, this.#connection.hasAnswered);
    this.#partBytes = limits.partBytes;
  }

  locationOf(path: string): string {
    return `s3://${this.#bucket}/${this.#root}${path}`.replace(/\/$/, '');
  }

  async list(folder: string): Promise<readonly string[]> {
    const prefix = folder === '' ? this.#root : `${this.#keyOf('list', folder)}/`;
    const names = new Set<string>();
    try {
      for await (const { Contents = [], CommonPrefixes = [] } of this.#pages(prefix, '/')) {
        for (const { Key = '' } of Contents) names.add(Key.slice(prefix.length));
        for (const { Prefix = '' } of CommonPrefixes) names.add(Prefix.slice(prefix.length, -1));
      }
    } catch (error) {
      throw explained('list', this.locationOf(folder), error);
    }
    // Consoles make a folder by storing an empty object under its name.
    names.delete('');
    return [...names].toSorted();
  }

  async *read(path: string): AsyncIterable<Uint8Array> {
    // A pipeline throws its own errors into its source. Unlike `yield*`, this loop keeps them from causing a retry.
    for await (const chunk of this.#download(path)) yield chunk;
  }

  /** A slow consumer lets the connection time out too. That costs only a new request, since progress resets the count of retries. */
  async *#download(path: string): AsyncIterable<Uint8Array> {
    const Key = this.#keyOf('read', path);
    let first: { readonly etag: string; readonly bytes: number | undefined } | undefined;
    let offset = 0;
    let backOff = this.#retrier.begin();
    while (offset !== first?.bytes) {
      let body: Readable | undefined;
      try {
        const Range = offset === 0 ? undefined : `bytes=${offset}-`;
        const response = await this.#client.send(new GetObjectCommand({ Bucket: this.#bucket, Key, Range }));
        body = response.Body as Readable;
        first ??= { etag: acknowledged(response.ETag), bytes: response.ContentLength };
        if (response.ETag !== first.etag) throw new S3Failure(CHANGED);
        if (offset > 0 && !response.ContentRange?.startsWith(`bytes ${offset}-`))
          throw new S3Failure('the connection broke, and the store cannot resume a download');
        for await (const chunk of body as AsyncIterable<Buffer>) {
          offset += chunk.length;
          backOff = this.#retrier.begin();
          yield chunk;
        }
        if (first.bytes === undefined) return;
        if (offset !== first.bytes) throw new S3Failure('the store sent only a part of the file', true);
      } catch (error) {
        const code = codeOf(error);
        if (code === 'NoSuchKey' && first === undefined)
          throw new NoSuchFile(`${this.locationOf(path)} does not exist`);
        const cause = code === 'NoSuchKey' || code === 'InvalidRange' ? new S3Failure(CHANGED) : error;
        await backOff(cause).catch((last: unknown) => {
          throw explained('read', this.locationOf(path), last);
        });
      } finally {
        body?.destroy();
      }
    }
  }

  async write(
    path: string,
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    signal?: AbortSignal,
  ): Promise<void> {
    const upload = new Upload(
      this.#connection,
      this.#retrier,
      this.#bucket,
      this.#keyOf('write', path),
      signal,
    );
    try {
      for await (const part of partsOf(chunks, this.#partBytes, signal)) {
        await upload.add(part).catch((error: unknown) => {
          signal?.throwIfAborted();
          throw explained('write', this.locationOf(path), error);
        });
      }
    } catch (error) {
      // The caller needs the first error. If the abort fails too, `remove` frees the parts.
      await Promise.allSettled([upload.abort()]);
      throw error;
    }
  }

  async remove(path: string): Promise<void> {
    const key = this.#keyOf('remove', path);
    try {
      const folders = new Set<string>();
      // One request for each object, because Google Cloud Storage lacks DeleteObjects.
      for await (const { Contents = [] } of this.#pages(`${key}/`)) {
        const keys = Contents.flatMap(({ Key }) => Key ?? []);
        for (const each of keys) {
          for (let end = each.indexOf('/', key.length); end !== -1; end = each.indexOf('/', end + 1))
            folders.add(each.slice(0, end + 1));
        }
        while (keys.length > 0)
          await Promise.all(keys.splice(0, PARALLEL_DELETES).map((each) => this.#delete(each)));
      }
      // SeaweedFS has real folders, and lists them for a while after they become empty.
      for (const folder of [...folders].toSorted().toReversed()) await this.#delete(folder);
      await this.#delete(key);
      await this.#abortUploads(key);
    } catch (error) {
      throw explained('remove', this.locationOf(path), error);
    }
  }

  #keyOf(verb: string, path: string): string {
    if (isPath(path)) return this.#root + path;
    throw explained(verb, this.locationOf(path), new S3Failure('a part of the path is empty, "." or ".."'));
  }

  async *#pages(Prefix: string, Delimiter?: string): AsyncGenerator<ListObjectsV2Output> {
    let ContinuationToken: string | undefined;
    do {
      const input = { Bucket: this.#bucket, Prefix, Delimiter, ContinuationToken };
      const page = await this.#retrier.send(() => this.#client.send(new ListObjectsV2Command(input)));
      ContinuationToken = acknowledged(page.IsTruncated)
        ? acknowledged(page.NextContinuationToken)
        : undefined;
      yield page;
    } while (ContinuationToken !== undefined);
  }

  async #abortUploads(key: string): Promise<void> {
    const Bucket = this.#bucket;
    let markers: Pick<ListMultipartUploadsRequest, 'KeyMarker' | 'UploadIdMarker'> = {};
    for (;;) {
      const input = { Bucket, Prefix: key, ...markers };
      const page = await this.#retrier
        .send(() => this.#client.send(new ListMultipartUploadsCommand(input)))
        .catch((error: unknown) => {
          // The right to list uploads is optional. Without it, the bucket's lifecycle rule frees them.
          if (![403, 501].includes(statusOf(error))) throw error;
        });
      if (page === undefined) return;
      for (const { Key, UploadId } of page.Uploads ?? []) {
        if (!`${Key}/`.startsWith(`${key}/`)) continue;
        await this.#unlessGone(() =>
          this.#client.send(new AbortMultipartUploadCommand({ Bucket, Key, UploadId })),
        );
      }
      if (!page.IsTruncated) return;
      acknowledged(page.NextKeyMarker ?? page.NextUploadIdMarker);
      markers = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
    }
  }

  async #delete(Key: string): Promise<void> {
    await this.#unlessGone(() => this.#client.send(new DeleteObjectCommand({ Bucket: this.#bucket, Key })));
  }

  async #unlessGone(deletion: () => Promise<unknown>): Promise<void> {
    try {
      await this.#retrier.send(deletion);
    } catch (error) {
      if (!['NoSuchKey', 'NoSuchUpload'].includes(codeOf(error))) throw error;
    }
  }
}

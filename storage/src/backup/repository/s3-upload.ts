import { createHash, randomUUID } from 'node:crypto';
import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  HeadObjectCommand,
  paginateListParts,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import type { Connection } from './s3-client.ts';
import { codeOf, S3Failure, isTransient, type Retrier, statusOf } from './s3-requests.ts';

const MAX_PARTS = 10_000;
const SMALL_FILE_BYTES = 2 ** 16;

interface Part {
  readonly Body: Buffer;
  readonly ContentMD5: string;
  readonly isLast: boolean;
}

/** Cuts a stream into parts of equal size, as R2 requires. They share one buffer, so each is valid until the next. */
export async function* partsOf(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  partBytes: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<Part> {
  let buffer = Buffer.allocUnsafe(SMALL_FILE_BYTES);
  let filled = 0;
  let md5 = createHash('md5');
  for await (let chunk of chunks) {
    signal?.throwIfAborted();
    while (chunk.length > 0) {
      if (filled === partBytes) {
        yield { Body: buffer.subarray(0, filled), ContentMD5: md5.digest('base64'), isLast: false };
        [filled, md5] = [0, createHash('md5')];
      }
      const piece = chunk.subarray(0, partBytes - filled);
      if (filled + piece.length > buffer.length) {
        const small = buffer;
        buffer = Buffer.allocUnsafe(partBytes);
        small.copy(buffer, 0, 0, filled);
      }
      buffer.set(piece, filled);
      md5.update(piece);
      filled += piece.length;
      chunk = chunk.subarray(piece.length);
    }
  }
  yield { Body: buffer.subarray(0, filled), ContentMD5: md5.digest('base64'), isLast: true };
}

/** Stores the parts of one object: a single part with one request, and several as a multipart upload. */
export class Upload {
  readonly #client: S3Client;
  readonly #slowClient: S3Client;
  readonly #retrier: Retrier;
  readonly #object: { readonly Bucket: string; readonly Key: string };
  readonly #options: { readonly abortSignal?: AbortSignal };
  /** Kept in the object's metadata, to tell it from an older one of the same name. */
  readonly #mark = randomUUID();
  readonly #parts: CompletedPart[] = [];
  #bytes = 0;
  #id: string | undefined;

  constructor(
    { client, slowClient }: Connection,
    retrier: Retrier,
    Bucket: string,
    Key: string,
    signal?: AbortSignal,
  ) {
    this.#client = client;
    this.#slowClient = slowClient;
    this.#retrier = retrier;
    this.#object = { Bucket, Key };
    this.#options = signal === undefined ? {} : { abortSignal: signal };
  }

  async add({ isLast, ...content }: Part): Promise<void> {
    if (isLast && this.#id === undefined) {
      const input = { ...this.#object, ...content, Metadata: { upload: this.#mark } };
      await this.#publish(() => this.#client.send(unhashed(new PutObjectCommand(input)), this.#options));
      return;
    }
    if (this.#parts.length === MAX_PARTS)
      throw new S3Failure(`the file exceeds the limit of ${Math.floor(this.#bytes / 2 ** 30)} GiB`);
    this.#id ??= await this.#create();
    const PartNumber = this.#parts.length + 1;
    const input = { ...this.#object, ...content, UploadId: this.#id, PartNumber };
    const { ETag } = await this.#send(() =>
      this.#client.send(unhashed(new UploadPartCommand(input)), this.#options),
    );
    this.#parts.push({ PartNumber, ETag: acknowledged(ETag) });
    this.#bytes += content.Body.length;
    if (isLast) await this.#complete();
  }

  /** Frees the stored parts. It tries once, because the store may be the reason that the upload failed. */
  async abort(): Promise<void> {
    if (this.#id === undefined) return;
    await this.#client.send(new AbortMultipartUploadCommand({ ...this.#object, UploadId: this.#id }));
  }

  async #create(): Promise<string> {
    const input = { ...this.#object, Metadata: { upload: this.#mark } };
    const { UploadId } = await this.#send(() =>
      this.#client.send(new CreateMultipartUploadCommand(input), this.#options),
    );
    return acknowledged(UploadId);
  }

  /**
   * Sends the request that makes the object appear. If an attempt succeeded and its response was lost, the store may
   * refuse the next one, because the upload is gone or a retention lock protects the object.
   */
  async #publish(attempt: () => Promise<{ ETag?: string | undefined }>): Promise<void> {
    let attempts = 0;
    await this.#send(async () => {
      attempts++;
      try {
        acknowledged((await attempt()).ETag);
      } catch (error) {
        const isRefused = !isTransient(error) || statusOf(error) === 409;
        const mayBeStored = (attempts > 1 && isRefused) || codeOf(error) === 'NoSuchUpload';
        if (!mayBeStored || !(await this.#isStored())) throw error;
      }
    });
  }

  async #complete(): Promise<void> {
    // Not every store refuses to complete an upload that lacks a part.
    if ((await this.#send(() => this.#storedBytes())) !== this.#bytes)
      throw new S3Failure('the store lost a part of the upload');
    const input = { ...this.#object, UploadId: this.#id, MultipartUpload: { Parts: this.#parts } };
    await this.#publish(async () => {
      const result = await this.#slowClient.send(new CompleteMultipartUploadCommand(input), this.#options);
      // The SDK overlooks an error in the body of a 200 if white space follows it.
      if (result.ETag === undefined) throw new S3Failure('the store did not complete the upload', true);
      return result;
    });
  }

  async #storedBytes(): Promise<number> {
    const input = { ...this.#object, UploadId: this.#id };
    // A part that was sent twice may be listed twice.
    const sizes = new Map<number | undefined, number>();
    for await (const page of paginateListParts({ client: this.#client }, input, this.#options)) {
      for (const { PartNumber, Size = 0 } of page.Parts ?? []) sizes.set(PartNumber, Size);
      if (!page.IsTruncated) break;
    }
    return [...sizes.values()].reduce((sum, size) => sum + size, 0);
  }

  async #isStored(): Promise<boolean> {
    try {
      const head = await this.#client.send(new HeadObjectCommand(this.#object), this.#options);
      return head.Metadata?.['upload'] === this.#mark;
    } catch (error) {
      // The caller reports the refusal of the write, which says more.
      if (!isTransient(error)) return false;
      throw error;
    }
  }

  async #send<T>(attempt: () => Promise<T>): Promise<T> {
    return await this.#retrier.send(attempt, this.#options.abortSignal);
  }
}

/** Any web server can answer 200. */
export function acknowledged<T>(field: T | undefined): T {
  if (field === undefined) throw new S3Failure('the endpoint does not answer as an S3 store does');
  return field;
}

/** The SDK would hash a whole part at once, and stall the node's requests. The signature still covers Content-MD5. */
function unhashed<T extends PutObjectCommand | UploadPartCommand>(command: T): T {
  (command as PutObjectCommand).middlewareStack.add(
    (next) => (args) => {
      (args.request as { headers: Record<string, string> }).headers['x-amz-content-sha256'] =
        'UNSIGNED-PAYLOAD';
      return next(args);
    },
    { step: 'build' },
  );
  return command;
}

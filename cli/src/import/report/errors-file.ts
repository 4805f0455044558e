import { createReadStream, existsSync } from 'node:fs';
import type { CircletError } from '@circlet/client/index.ts';
import { codeOf } from '../../support/client-results.ts';
import { Failure, fileFailure, reasonOf } from '../../output/failure.ts';
import { type OutputFile, openOutputFile } from '../../output/output-file.ts';
import type { AnyRecord } from '../read/record.ts';

/**
 * One line of the errors file. `input` is the record as JSON, so that `jq -r .input FILE | circlet import
 * BUCKET - --format ndjson --key ...` retries it with the same idempotency key.
 */
export interface ErrorEntry {
  readonly line: number;
  readonly record: number;
  readonly key: string | null;
  readonly code: string;
  readonly status: number | null;
  readonly outcome: 'none' | 'unknown';
  readonly message: string;
  readonly traceId: string | null;
  readonly input: string;
}

/** Describes a failed record. Without `error`, the record was malformed and nothing was sent. */
export function errorEntry(record: AnyRecord, error: CircletError | undefined): ErrorEntry {
  return {
    line: record.line,
    record: record.number,
    key: record.key ?? null,
    code: error === undefined ? 'malformed' : codeOf(error),
    status: error?.status ?? null,
    outcome: error?.outcome ?? 'none',
    message: error === undefined ? (record.kind === 'malformed' ? record.reason : '') : reasonOf(error),
    traceId: error?.traceId ?? null,
    input: record.source.toString(),
  };
}

/** The file of `--errors`. An earlier file of the same name stays intact until `commit`. */
export class ErrorsFile implements AsyncDisposable {
  readonly #file: OutputFile;
  #lines: string[] = [];
  #written: Promise<void> = Promise.resolve();

  private constructor(file: OutputFile) {
    this.#file = file;
  }

  static async open(path: string, { append }: { append: boolean }): Promise<ErrorsFile> {
    const file = await openOutputFile(path);
    try {
      if (append && file.atomic && existsSync(path))
        for await (const chunk of createReadStream(path)) await file.write(chunk);
    } catch (error) {
      await file[Symbol.asyncDispose]();
      throw error instanceof Failure ? error : fileFailure(`read ${path}`, error);
    }
    return new ErrorsFile(file);
  }

  add(entry: ErrorEntry): void {
    if (this.#lines.push(`${JSON.stringify(entry)}\n`) > 1) return;
    this.#written = this.#written.then(async () => await this.#file.write(this.#lines.splice(0).join('')));
    // `flush` and `commit` throw it.
    this.#written.catch(() => undefined);
  }

  async flush(): Promise<void> {
    await this.#written;
  }

  async commit(): Promise<void> {
    await this.flush();
    await this.#file.commit();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.#written]);
    await this.#file[Symbol.asyncDispose]();
  }
}

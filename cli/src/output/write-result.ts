import type { PatchResult, WriteResult } from '@circlet/client/index.ts';
import { Failure } from './failure.ts';
import { writeData, writeJson } from './terminal.ts';

/** Prints the result of a write for `-o json`. A revision is a string, because it can exceed 2^53. */
export async function printWriteResult(
  bucket: string,
  key: string,
  { context, etag, revision, counter, existed, ttlSeconds, expiresAt }: WriteResult & Partial<PatchResult>,
  idempotencyKey: string | undefined,
): Promise<void> {
  await writeJson({
    bucket,
    key,
    context: context ?? null,
    etag: etag ?? null,
    idempotencyKey: idempotencyKey ?? null,
    revision: revision?.toString(),
    counter,
    existed,
    ttlSeconds,
    expiresAt,
  }).catch(rethrowAfterWrite);
}

export async function printCounter(counter: number): Promise<void> {
  await writeData(`${counter}\n`).catch(rethrowAfterWrite);
}

export function rethrowAfterWrite(error: unknown): never {
  throw error instanceof Failure
    ? new Failure(`${error.message} The cluster has made the change.`, error.exit)
    : error;
}

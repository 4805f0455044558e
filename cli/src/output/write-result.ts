import type { WriteResult } from '@circlet/client/index.ts';
import { Failure } from './failure.ts';
import { writeJson } from './terminal.ts';

/** Prints the result of `put` or `delete` for `-o json`. */
export async function printWriteResult(
  bucket: string,
  key: string,
  { context, etag }: WriteResult,
  idempotencyKey: string | undefined,
): Promise<void> {
  await writeJson({
    bucket,
    key,
    context: context ?? null,
    etag: etag ?? null,
    idempotencyKey: idempotencyKey ?? null,
  }).catch((error: unknown) => {
    throw error instanceof Failure
      ? new Failure(`${error.message} The cluster has made the change.`, error.exit)
      : error;
  });
}

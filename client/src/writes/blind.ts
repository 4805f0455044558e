import { asCircletError, CircletError, withOutcome } from '../errors.ts';
import type { RawDeleteOptions, ReadResult, WriteResult } from '../types.ts';

/**
 * A repeat of such a delete would also remove what was written in between, so the server refuses to number it. It does
 * recognise the repeat of an atomic one.
 */
export function deletesAnything(op: string, { atomic, context }: RawDeleteOptions): boolean {
  return op === 'delete' && !atomic && context === undefined;
}

/**
 * A proxy or a runtime may repeat any delete, so this one needs the context of a read, which limits it to the values
 * that existed then. With an idempotency key it is the coordinator's to refuse.
 */
export function needsContext(options: RawDeleteOptions): boolean {
  return (
    deletesAnything('delete', options) &&
    options.idempotencyKey === undefined &&
    options.sequence === undefined
  );
}

/** Deletes the values that a read finds, and no later ones. `read` must be {@link STRICT}. */
export async function deleteFound(
  read: () => Promise<ReadResult>,
  send: (context: string | undefined) => Promise<WriteResult>,
): Promise<WriteResult> {
  const found = readOrUndefined(await read().catch(asCircletError));
  if (found === undefined) return await send(undefined);
  const { context, traceId, omitted, siblings } = found;
  const existed = siblings.length > 0;
  if (context === undefined) return { context, etag: undefined, traceId, existed };
  const result = await send(context);
  if (omitted === 0) return { ...result, existed };
  // The context covered only the siblings that fitted the response.
  const last = await deleteFound(read, send).catch((error: unknown) => {
    throw withOutcome(error, 'unknown');
  });
  return { ...last, existed };
}

/** Like the coordinator's own read for such a delete, this one counts only owners and never degrades. */
export const STRICT = { sloppy: false } as const;

export function contextMissing({ traceId }: ReadResult): CircletError {
  return new CircletError(
    'A value came without a Circlet-Context header, so it cannot be replaced. Check that no proxy removes the header.',
    { code: 'unexpected_response', traceId },
  );
}

/** Undefined if the token may only write. The delete then goes without a context, as it must. */
export function readOrUndefined(read: ReadResult | CircletError): ReadResult | undefined {
  if (!(read instanceof CircletError)) {
    if (read.context === undefined && read.siblings.length > 0)
      throw withOutcome(contextMissing(read), 'none');
    return read;
  }
  if (read.code === 'forbidden') return undefined;
  throw withOutcome(read, 'none');
}

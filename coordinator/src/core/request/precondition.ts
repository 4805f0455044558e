import { emptyContext, withoutPruned } from '@circlet/shared/causality/context.ts';
import { siblingsAsOf } from '@circlet/shared/causality/expiry.ts';
import type { Condition, ReadResult } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import { etagOf } from './etag.ts';
import { attempt, Failed, type Flow } from './flow.ts';
import { fromOwners } from './quorum.ts';
import type { WriteRun } from './run.ts';

/**
 * Fails the request unless its condition holds for what was read (rule 17).
 *
 * A condition applies to what readers see. Where a bucket resolves siblings, a delete can hide values that are still stored.
 * If `If-None-Match: *` holds only for that reason, this returns the read of those hidden values.
 */
export function* checkCondition(
  run: WriteRun,
  condition: Condition | undefined,
  read: ReadResult,
  isRetryable: boolean = run.request.write.keyed,
): Flow<ReadResult | undefined> {
  if (condition === undefined) return undefined;
  if (!hasValue(read)) {
    if (condition.kind === 'absent') return undefined;
    throw notMet(undefined);
  }
  const ids = siblingsAsOf(read.state, read.atMs).map(({ writeId }) => writeId);
  const etag = etagOf(run.env.etagKey, ids);
  if (condition.kind === 'absent') {
    const hidden = yield* hiddenValues(run, read);
    // A retryable delete could not replace them, because all its attempts need the same context.
    if (hidden === undefined || (isRetryable && run.request.write.deleted)) throw notMet(etag);
    return hidden;
  }
  // If too few owners can confirm the delete, or it may be this request's own, the stored values decide.
  const hidden = isRetryable ? undefined : yield* attempt(hiddenValues(run, read));
  if (hidden !== undefined && !(hidden instanceof Failed)) throw notMet(undefined);
  if (!condition.etags.includes('*') && !condition.etags.includes(etag)) throw notMet(etag);
  return undefined;
}

/**
 * Finishes a write that the read has found, because its first response was lost. Its condition held at the time, so it is
 * not checked again.
 */
export function finishRetry(run: WriteRun, read: ReadResult): Flow<ClientResponse> {
  const { write, context } = run.request;
  if (context !== undefined) return run.write(write, withoutPruned(context, read.state), read);
  // What the first attempt replaced is no longer known. Any other sibling may be newer, and must survive.
  const isAlone = read.state.siblings.every(({ writeId }) => writeId === write.writeId);
  return run.write(write, isAlone ? read.context : emptyContext, read);
}

export function hasValue({ state, atMs }: ReadResult): boolean {
  return siblingsAsOf(state, atMs).some(({ deleted }) => !deleted);
}

/**
 * A read that finds a value can do with fewer than R owners. If a delete then wins over that value, R owners must confirm
 * it, like any "not found" (rule 7).
 */
export function needsOwnersToBeAbsent(read: ReadResult): boolean {
  return read.isPartial === true && hasValue(read);
}

/** Returns the read by which readers get 404, or undefined if they get a value. */
function* hiddenValues(run: WriteRun, read: ReadResult): Flow<ReadResult | undefined> {
  if ((yield* run.valuesShown(read)).length > 0) return undefined;
  if (!needsOwnersToBeAbsent(read)) return read;
  return yield* hiddenValues(run, yield* run.read(fromOwners(run.request.quorum)));
}

function notMet(etag: string | undefined): Failed {
  return new Failed({ code: 'precondition_failed', etag });
}

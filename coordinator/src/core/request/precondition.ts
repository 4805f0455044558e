import { must } from '@circlet/shared/assert.ts';
import { type Context, withoutPruned } from '@circlet/shared/causality/context.ts';
import { siblingsAsOf } from '@circlet/shared/causality/expiry.ts';
import type { Condition, NewWrite, ReadResult } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import { etagOf } from './etag.ts';
import { caught, Failed, type Flow } from '../flow/flow.ts';
import { fromOwners } from './quorum.ts';
import type { WriteRun } from './run.ts';

/**
 * Fails the request unless its condition holds for what was read (rule 17). A condition applies to what readers see, and
 * in an `lww` bucket a delete can hide values that are still stored.
 */
export function* checkCondition(run: WriteRun, { etags }: Condition, read: ReadResult): Flow<void> {
  const isRetryableDelete = run.request.write.keyed && run.request.write.deleted;
  // If too few owners can confirm a winning delete, or it may be this request's own, the stored values decide.
  const result = isRetryableDelete ? undefined : yield* caught(confirmed(run, read));
  const seen = result instanceof Failed ? undefined : result;
  if (seen !== undefined && isNotFound(run, seen)) throw notMet(undefined);
  const etag = etagOfValues(run, seen ?? read);
  if (etag === undefined || !etags.some((tag) => tag === '*' || tag === etag)) throw notMet(etag);
}

/**
 * Finishes a write that the read has found, because its first response was lost. Its condition held at the time, so it is
 * not checked again.
 */
export function finishRetry(run: WriteRun, write: NewWrite, read: ReadResult): Flow<ClientResponse> {
  return run.write(write, withoutPruned(contextOf(run), read.state), read);
}

export function contextOf({ request }: WriteRun): Context {
  return must(request.context, 'a condition comes with a context');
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

/** Returns a read on which a get would rely: this one, or else one of R owners. */
function* confirmed(run: WriteRun, read: ReadResult): Flow<ReadResult> {
  const isInDoubt = needsOwnersToBeAbsent(read) && isNotFound(run, read);
  return isInDoubt ? yield* run.read(fromOwners(run.request.quorum)) : read;
}

function isNotFound(run: WriteRun, read: ReadResult): boolean {
  return run.valuesShown(read).length === 0;
}

function etagOfValues({ env }: WriteRun, read: ReadResult): string | undefined {
  const ids = siblingsAsOf(read.state, read.atMs).map(({ writeId }) => writeId);
  return hasValue(read) ? etagOf(env.etagKey, ids) : undefined;
}

function notMet(etag: string | undefined): Failed {
  return new Failed({ code: 'precondition_failed', etag });
}

import type { Conflict } from '@circlet/shared/api/objects.ts';
import type { Unmerged } from '../../service/buckets/reconcile.ts';

/**
 * The header in which a 300 says why the key has several values and what to do. No text repeats client input.
 */
export const CONFLICT_HEADER = 'Circlet-Conflict';

const HOW_TO_RESOLVE = 'Merge the values and PUT the result with the Circlet-Context of this response';

const CONCURRENT_WRITES: Conflict = {
  reason: 'concurrent_writes',
  detail: `Each write was made without the context of the others, so all were kept. ${HOW_TO_RESOLVE}, or give the bucket a reconciler. Keeping only the newest value, as reconcile=lww does, loses the changes in the others. Keys under /v1/atomic never conflict.`,
};

const RECONCILER_MISSING: Conflict = {
  reason: 'reconciler_missing',
  detail: `The bucket names a reconciler that this coordinator has not loaded: check its --reconcilers and its log. ${HOW_TO_RESOLVE}.`,
};

const failed = (cause: string): Conflict => ({
  reason: 'reconciler_failed',
  detail: `The bucket's reconciler did not merge these concurrent values: ${cause}. ${HOW_TO_RESOLVE}.`,
});

const UNMERGED: Record<Unmerged, Conflict> = {
  unknown: RECONCILER_MISSING,
  threw: failed('it threw, rounded a long number, or returned a value that cannot be stored'),
  timed_out: failed('it took too long'),
  too_large: failed('they are too many or too large, or the result is too large'),
  died: failed('its process ended during the merge'),
  busy: failed('it is busy or restarting, so a later GET may succeed'),
};

/** `unmerged` is undefined where the bucket keeps siblings. */
export function conflictOf(unmerged: Unmerged | undefined): Conflict {
  return unmerged === undefined ? CONCURRENT_WRITES : UNMERGED[unmerged];
}

import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Principal } from '../../auth/principal.ts';
import type { BucketRules } from '../../service/buckets/buckets.ts';
import type { ObjectResult } from '../../service/objects/contract.ts';
import { bucketOf } from '../parse/key-path.ts';
import type { Body } from '../../core/request/body.ts';
import type { HandlerResult } from '../problem-response.ts';

/** Warns of a valid request that may not have the effect that its client expects. No warning repeats client input. */
const WARNING_HEADER = 'Circlet-Warning';

/** Python's `http.client` reads at most 100 headers, and a response has others beside its metadata. */
const PORTABLE_META_NAMES_MAX = 64;

const TTL_WARNING =
  'bucket_ttl: the properties of the bucket could not be read, so the value may lack its default TTL';

const SIBLING_WARNING =
  'sibling: the value was stored beside another value or a delete, so a GET returns 300. To overwrite, PUT with replace=1, or with the Circlet-Context of a GET';

/** Warns a write that takes its bucket's TTL, if the coordinator may not know that TTL. */
export function ttlWarning({ isConfirmed }: BucketRules, ttlSeconds: number | undefined): string | undefined {
  return isConfirmed || ttlSeconds !== undefined ? undefined : TTL_WARNING;
}

const REPLACE_WARNING =
  'sibling: the value was stored beside one that was written at the same time or could not be read, so a GET returns 300 until the next write replaces both';

/** Warns of a sibling that readers will see. That reveals what is stored, so it needs the `read` right. */
export function siblingWarning(
  result: ObjectResult,
  { reconcile }: Pick<BucketRules, 'reconcile'>,
  principal: Principal,
  key: FullKey,
  replaces = false,
): string | undefined {
  const isVisible = result.kind !== 'failed' && result.hasSibling === true && reconcile === undefined;
  if (!isVisible || !principal.may('read', bucketOf(key))) return undefined;
  return replaces ? REPLACE_WARNING : SIBLING_WARNING;
}

export function metaWarning(meta: Body['meta']): string | undefined {
  if (meta.length === 0) return undefined;
  const warnings = [];
  if (meta.some(([name]) => !/^[a-z0-9-]+$/.test(name)))
    warnings.push('meta_name: nginx drops metadata whose name has anything but letters, digits and dashes');
  if (meta.length > PORTABLE_META_NAMES_MAX)
    warnings.push(
      `meta_count: some clients cannot read a value with more than ${PORTABLE_META_NAMES_MAX} metadata names`,
    );
  return warnings.length === 0 ? undefined : warnings.join('; ');
}

export const EMPTY_END_WARNING =
  'No key is below an empty end. To list without an upper bound, leave end out.';

export function withWarning(warning: string | undefined, response: HandlerResult): HandlerResult {
  if (warning === undefined) return response;
  const earlier = response.headers[WARNING_HEADER];
  const all = earlier === undefined ? warning : `${earlier}; ${warning}`;
  return { ...response, headers: { ...response.headers, [WARNING_HEADER]: all } };
}

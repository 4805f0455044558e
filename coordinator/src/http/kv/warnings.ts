import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Principal } from '../../auth/principal.ts';
import type { BucketRules } from '../../service/buckets/buckets.ts';
import type { ObjectResult } from '../../service/objects/contract.ts';
import { bucketOf } from '../parse/key-path.ts';
import { REQUEST_HEADERS } from '@circlet/shared/api/headers.ts';
import type { Body } from '../../core/request/body.ts';
import { isFormEncoded } from '../parse/query.ts';
import type { HandlerResult } from '../problem-response.ts';
import type { HttpRequest } from '../request.ts';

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

const HEADER_PREFIX = 'circlet-';
const KNOWN_HEADERS = new Set(REQUEST_HEADERS.map((name) => name.slice(HEADER_PREFIX.length).toLowerCase()));
const UNKNOWN_HEADER_WARNING = `unknown_header: a Circlet-* header was ignored, because it is none of ${REQUEST_HEADERS.join(', ')} and Circlet-Meta-NAME`;

/** Warns of a header such as `Circlet-TTL-Seconds`, whose sender believes that the value will expire. */
export function headerWarning(request: HttpRequest): string | undefined {
  const areKnown = request
    .headersWithPrefix(HEADER_PREFIX)
    .every(([name]) => KNOWN_HEADERS.has(name) || name.startsWith('meta-'));
  return areKnown ? undefined : UNKNOWN_HEADER_WARNING;
}

/** `query` is still percent-encoded. Form encoders write a space as `+`, which is a plus without `form`. */
export function plusWarning(query: string): string | undefined {
  if (isFormEncoded(query)) return undefined;
  const name = /(?:^|&)(key|prefix|start|end|delimiter)=[^&]*\+/.exec(query)?.[1];
  return (
    name &&
    `The "+" in ${name} was read as a plus, not as a space. Write a space as %20 and a plus as %2B, or add form=1.`
  );
}

export function withWarning(warning: string | undefined, response: HandlerResult): HandlerResult {
  if (warning === undefined) return response;
  const earlier = response.headers[WARNING_HEADER];
  const all = earlier === undefined ? warning : `${earlier}; ${warning}`;
  return { ...response, headers: { ...response.headers, [WARNING_HEADER]: all } };
}

import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { ObjectResult } from '../../service/objects/contract.ts';
import { lastToExpire, type Part } from '../../service/part.ts';

/**
 * For `single=1`: presents siblings as one value if all that are live are equal. It keeps the ETag and context of all
 * siblings, so the next write resolves them. Where a reconciler has failed, it might have decided otherwise.
 */
export function asSingle(result: ObjectResult): ObjectResult {
  if (result.kind !== 'representation') return result;
  const { status, parts, etag, unmerged } = result.representation;
  // Without an ETag, some siblings were omitted.
  if (status !== 300 || etag === undefined || unmerged !== undefined) return result;
  const live = parts.filter(({ deleted }) => !deleted);
  const lasting = lastToExpire(live);
  if (!live.every((each) => isSameValue(each, lasting))) return result;
  return {
    ...result,
    representation: { ...result.representation, status: 200, parts: [{ ...lasting, etag }] },
  };
}

function isSameValue(a: Part, b: Part): boolean {
  const meta = new Map(a.meta);
  return (
    a.contentType === b.contentType &&
    equalBytes(a.value, b.value) &&
    a.meta.length === b.meta.length &&
    b.meta.every(([name, text]) => meta.get(name) === text)
  );
}

import { siblingsAsOf } from '@circlet/shared/causality/expiry.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Condition, Failure, ReadResult } from '../client.ts';
import { etagOf } from './etag.ts';

/**
 * Checks a write's condition against the state that was read, and returns the failure if it does not hold
 * (rule 17).
 */
export function checkCondition(
  key: SipKey,
  condition: Condition | undefined,
  { state, atMs }: ReadResult,
): Failure | undefined {
  if (condition === undefined) return undefined;
  const siblings = siblingsAsOf(state, atMs);
  const ids = siblings.map(({ writeId }) => writeId);
  const etag = siblings.some(({ deleted }) => !deleted) ? etagOf(key, ids) : undefined;
  const holds =
    condition.kind === 'absent' ? etag === undefined : etag !== undefined && matches(condition.etags, etag);
  return holds ? undefined : { code: 'precondition_failed', etag };
}

function matches(wanted: readonly string[], etag: string): boolean {
  return wanted.includes('*') || wanted.includes(etag);
}

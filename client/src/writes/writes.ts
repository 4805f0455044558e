import type { RetryPolicy } from '../transport/retry.ts';
import type { RawDeleteOptions } from '../types.ts';
import { processWriters } from './writers.ts';

export interface WriteIdentity {
  readonly idempotencyKey: string | undefined;
  readonly sequence: number | undefined;
  /** The write may be repeated after an attempt whose outcome is unknown. */
  readonly idempotent: boolean;
  release(): void;
}

/** Decides whether a write can be repeated safely, and numbers it if the caller has not. */
export function identifyWrite(
  op: 'put' | 'patch' | 'delete',
  keyPath: string,
  { atomic, context, ifMatch, idempotencyKey, sequence }: RawDeleteOptions,
  retry: RetryPolicy,
): WriteIdentity {
  // A repeat of such a write would also replace what was written in between, so the server refuses to number it. An
  // atomic key answers a repeat from its receipt instead.
  const replacesAnything =
    !atomic && context === undefined && (ifMatch === undefined ? op === 'delete' : ifMatch === '*');
  if (retry.enabled && !replacesAnything && idempotencyKey === undefined && sequence === undefined)
    return { ...processWriters.lease(keyPath), idempotent: true };
  const deletesKnownValues = op === 'delete' && context !== undefined && ifMatch === undefined;
  const idempotent = idempotencyKey !== undefined || deletesKnownValues;
  return { idempotencyKey, sequence, idempotent, release: () => undefined };
}

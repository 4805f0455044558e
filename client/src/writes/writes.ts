import type { Http } from '../transport/http.ts';
import type { RawDeleteOptions } from '../types.ts';
import { replacesAnything } from './blind.ts';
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
  options: RawDeleteOptions,
  http: Pick<Http, 'numbersWrites'>,
): WriteIdentity {
  const { context, ifMatch, idempotencyKey, sequence } = options;
  if (
    http.numbersWrites &&
    !replacesAnything(op, options) &&
    idempotencyKey === undefined &&
    sequence === undefined
  )
    return { ...processWriters.lease(keyPath), idempotent: true };
  const deletesKnownValues = op === 'delete' && context !== undefined && ifMatch === undefined;
  const idempotent = idempotencyKey !== undefined || deletesKnownValues;
  return { idempotencyKey, sequence, idempotent, release: () => undefined };
}

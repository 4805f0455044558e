import type { Http } from '../transport/http.ts';
import type { RawDeleteOptions } from '../types.ts';
import { deletesAnything } from './blind.ts';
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
  http: Pick<Http, 'numbersWrites' | 'numbersDeletes'>,
): WriteIdentity {
  const { idempotencyKey, sequence } = options;
  if (
    (op === 'delete' ? http.numbersDeletes : http.numbersWrites) &&
    !deletesAnything(op, options) &&
    idempotencyKey === undefined &&
    sequence === undefined
  )
    return { ...processWriters.lease(keyPath), idempotent: true };
  return { idempotencyKey, sequence, idempotent: idempotencyKey !== undefined, release: () => undefined };
}

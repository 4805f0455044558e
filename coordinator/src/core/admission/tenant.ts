import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';

/** One caller's use of one bucket. Admission is fair between callers, and within a caller between its tenants. */
export interface Tenant {
  /** The name of a token. Without tokens, it is {@link ANONYMOUS_CALLER}. */
  readonly caller: string;
  readonly bucket: string;
}

export const ANONYMOUS_CALLER = 'anonymous';

/** The coordinator's own work. No token has this name. */
export const INTERNAL_TENANT: Tenant = { caller: '\0', bucket: '' };

/** A bucket's atomic keys, whose stored bucket name ends in NUL, belong to the same tenant as its ordinary keys. */
export function tenantOf(caller: string | undefined, key: FullKey): Tenant {
  const length = key[0] ?? 0;
  return {
    caller: caller ?? ANONYMOUS_CALLER,
    bucket: latin1(key, 1, key[length] === 0 ? Math.max(1, length) : 1 + length),
  };
}

export function isSameTenant(a: Tenant, b: Tenant): boolean {
  return a.caller === b.caller && a.bucket === b.bucket;
}

/** Renewals and releases of locks count as a caller of their own, so that no flood of their application delays them. */
export function forLockOwners({ caller, bucket }: Tenant): Tenant {
  return { caller: `${caller}\0`, bucket };
}

export const isOfLockOwners = ({ caller }: Tenant): boolean => caller.endsWith('\0');

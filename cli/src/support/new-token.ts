import { hash, randomBytes } from 'node:crypto';

export const RIGHTS: readonly string[] = ['read', 'write', 'list', 'admin'];

interface TokenHash {
  readonly sha256: string;
  readonly expiresAt?: string | undefined;
}

/** An entry of `tokens` in the coordinators' access file. */
export interface TokenEntry extends TokenHash {
  readonly name: string;
  readonly grants: readonly { readonly buckets: readonly string[]; readonly may: readonly string[] }[];
  readonly next?: TokenHash | undefined;
}

/** Returns a random bearer token, and its entry. */
export function newToken(
  name: string,
  buckets: readonly string[],
  may: readonly string[],
  lifetimeMs: number = Number.POSITIVE_INFINITY,
): { token: string; entry: TokenEntry } {
  const token = `circlet_${randomBytes(32).toString('base64url')}`;
  const grants = [{ buckets, may }];
  const expiresAt = Number.isFinite(lifetimeMs) ? new Date(Date.now() + lifetimeMs).toISOString() : undefined;
  return { token, entry: { name, sha256: hash('sha256', token, 'hex'), grants, expiresAt } };
}

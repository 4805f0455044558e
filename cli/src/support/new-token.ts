import { hash, randomBytes } from 'node:crypto';

export const RIGHTS: readonly string[] = ['read', 'write', 'list', 'admin'];

/** Returns a random bearer token, and its entry for the coordinators' access file. */
export function newToken(
  name: string,
  buckets: readonly string[],
  may: readonly string[],
): { token: string; entry: object } {
  const token = `circlet_${randomBytes(32).toString('base64url')}`;
  return { token, entry: { name, sha256: hash('sha256', token, 'hex'), grants: [{ buckets, may }] } };
}

import * as z from 'zod';
import { JsonFault, parseJsonText, placeOfMember, repeatedName } from './json-text.ts';
import { type Grant, JWT_NAME_PREFIX, RIGHTS } from './rights.ts';

/**
 * The access file: JSON that grants rights to tokens and roles, usually mounted from a Secret.
 *
 *    {
 *      "tokens": [{"name": "shop", "sha256": "9f86...", "grants": [{"buckets": ["carts", "user-*"], "may": ["read", "write"]}],
 *                  "requestsPerSecond": 500}],
 *      "roles": [{"name": "analysts", "grants": [{"buckets": ["*"], "may": ["read", "list"]}]}]
 *    }
 *
 * It holds only hashes of tokens (`circlet token` prints both), so reading it grants no access. Roles are
 * matched against the claims of a JWT. The file is reloaded when it changes, and an invalid version is
 * ignored.
 */
const grants = z
  .array(
    z.strictObject({
      buckets: z.array(z.string().min(1).max(129)).min(1),
      may: z.array(z.enum(RIGHTS)).min(1),
    }),
  )
  .min(1);
const rate = z.number().positive().optional();
const tokenHash = {
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  expiresAt: z.iso.datetime({ offset: true }).optional(),
};

// Strict, so that a coordinator refuses a restriction that it does not know instead of ignoring it.
const accessFile = z.strictObject({
  // Required: a file without `tokens` is probably a mistake that would lock out every client.
  tokens: z.array(
    z.strictObject({
      name: z
        .string()
        .min(1)
        .max(128)
        .refine(
          (name) => !name.startsWith(JWT_NAME_PREFIX),
          `a token name must not start with ${JWT_NAME_PREFIX}`,
        ),
      ...tokenHash,
      // The successor during a rotation. It shares the name, and so the Idempotency-Keys and the rate limit.
      next: z.strictObject(tokenHash).optional(),
      grants,
      requestsPerSecond: rate,
    }),
  ),
  roles: z
    .array(z.strictObject({ name: z.string().min(1).max(256), grants, requestsPerSecond: rate }))
    .default([]),
});

export interface AccessEntry {
  readonly name: string;
  readonly grants: readonly Grant[];
  readonly requestsPerSecond?: number | undefined;
  readonly expiresAt?: string | undefined;
}

export interface Access {
  /** By the SHA-256 of the token, in hex. */
  readonly tokens: ReadonlyMap<string, AccessEntry>;
  readonly roles: ReadonlyMap<string, AccessEntry>;
}

export class AccessError extends Error {
  override name = 'AccessError';
}

/**
 * Parses the access file. Throws {@link AccessError}, whose message gives the place and quotes only names from the file.
 * Earlier releases accepted a repeated field, so a caller that reads a file that may be in use passes `tolerateRepeat`.
 */
export function parseAccess(text: string, tolerateRepeat?: (why: string) => void): Access {
  let json: unknown;
  try {
    json = parseJsonText(text);
  } catch (error) {
    throw error instanceof JsonFault ? new AccessError(`it is not JSON: ${error.message}`) : error;
  }
  const repeat = repeatedName(text);
  if (repeat !== undefined) {
    if (tolerateRepeat === undefined) throw new AccessError(repeat);
    tolerateRepeat(repeat);
  }
  const faultAt = (path: readonly PropertyKey[], why: string) =>
    new AccessError(`${why} (${placeOfMember(text, path)})`);
  const parsed = accessFile.safeParse(json);
  if (!parsed.success) {
    const { issues } = parsed.error;
    // A misspelt field is also a missing one, but only the unknown name has a place.
    const issue = issues.find(({ code }) => code === 'unrecognized_keys') ?? issues[0];
    const { path = [], message = 'not valid' } = issue ?? {};
    const unknown = issue?.code === 'unrecognized_keys' ? issue.keys.slice(0, 1) : [];
    throw faultAt([...path, ...unknown], path.length === 0 ? message : `${path.join('.')}: ${message}`);
  }
  const { tokens, roles } = parsed.data;
  const names = [...tokens, ...roles].map(({ name }) => name);
  const pathOf = (name: string) => {
    const i = names.lastIndexOf(name);
    return i < tokens.length ? ['tokens', i] : ['roles', i - tokens.length];
  };
  const duplicate = names.find((name, i) => names.indexOf(name) !== i);
  if (duplicate !== undefined) throw faultAt(pathOf(duplicate), `the name "${duplicate}" is used twice`);
  const all = tokens.flatMap(({ next, ...token }) =>
    next === undefined ? [token] : [token, { ...token, sha256: next.sha256, expiresAt: next.expiresAt }],
  );
  const same = all.find(({ sha256 }, i) => all.findIndex((other) => other.sha256 === sha256) !== i);
  if (same !== undefined)
    throw faultAt(pathOf(same.name), `"${same.name}" has the same token as another entry`);
  return {
    tokens: new Map(all.map((token) => [token.sha256, token])),
    roles: new Map(roles.map((role) => [role.name, role])),
  };
}

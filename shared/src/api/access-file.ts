import * as z from 'zod';
import { firstRepeated } from './first-repeated.ts';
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
const grants = listOf(
  z.strictObject({ buckets: listOf(z.string().min(1).max(129), 1), may: listOf(z.enum(RIGHTS), 1) }),
  1,
);
const rate = z.number().positive().optional();
const tokenHash = {
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  expiresAt: z.iso.datetime({ offset: true }).optional(),
};

// Strict, so that a coordinator refuses a restriction that it does not know instead of ignoring it.
const accessFile = z.strictObject({
  // Required: a file without `tokens` is probably a mistake that would lock out every client.
  tokens: listOf(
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
  roles: listOf(
    z.strictObject({ name: z.string().min(1).max(256), grants, requestsPerSecond: rate }),
  ).default([]),
});

/** Like `z.array`, but stops at the first invalid item. The faults of all items would take seconds, and fill the heap. */
function listOf<Item extends z.ZodType>(item: Item, lengthMin = 0) {
  return z
    .array(z.unknown())
    .min(lengthMin)
    .transform((inputs, context) => {
      const items: z.output<Item>[] = [];
      for (const [i, input] of inputs.entries()) {
        const parsed = item.safeParse(input);
        if (!parsed.success) {
          for (const issue of parsed.error.issues) context.addIssue({ ...issue, path: [i, ...issue.path] });
          break;
        }
        items.push(parsed.data);
      }
      return items;
    });
}

/** A coordinator serves nothing while it parses the file. Both limits leave room for 50,000 tokens with a grant each. */
export const ACCESS_BYTES_MAX = 16 * 2 ** 20;
const VALUES_MAX = 600_000;
/** A message about unknown fields names them all. */
const MESSAGE_LENGTH_MAX = 500;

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
    let values = 0;
    json = parseJsonText(text, undefined, () => {
      if (++values > VALUES_MAX)
        throw new AccessError(`it has more than ${VALUES_MAX.toLocaleString('en')} JSON values`);
    });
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
    const path = issue?.path ?? [];
    const message = issue?.message.slice(0, MESSAGE_LENGTH_MAX) ?? 'not valid';
    const unknown = issue?.code === 'unrecognized_keys' ? issue.keys.slice(0, 1) : [];
    throw faultAt([...path, ...unknown], path.length === 0 ? message : `${path.join('.')}: ${message}`);
  }
  const { tokens, roles } = parsed.data;
  const names = [...tokens, ...roles].map(({ name }) => name);
  const pathOf = (name: string) => {
    const i = names.lastIndexOf(name);
    return i < tokens.length ? ['tokens', i] : ['roles', i - tokens.length];
  };
  const duplicate = firstRepeated(names, (name) => name);
  if (duplicate !== undefined) throw faultAt(pathOf(duplicate), `the name "${duplicate}" is used twice`);
  const all = tokens.flatMap(({ next, ...token }) =>
    next === undefined ? [token] : [token, { ...token, sha256: next.sha256, expiresAt: next.expiresAt }],
  );
  const same = firstRepeated(all, ({ sha256 }) => sha256);
  if (same !== undefined)
    throw faultAt(pathOf(same.name), `"${same.name}" has the same token as another entry`);
  return {
    tokens: new Map(all.map((token) => [token.sha256, token])),
    roles: new Map(roles.map((role) => [role.name, role])),
  };
}

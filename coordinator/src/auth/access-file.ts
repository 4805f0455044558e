import type { LogEvent } from '@circlet/shared/host/machine.ts';
import * as z from 'zod';
import { readFileSync } from '../node/builtins.ts';
import { type Grant, RIGHTS, SUBJECT } from './principal.ts';

/**
 * Who may do what, from a file in JSON, as a Secret is mounted:
 *
 *     {
 *       "tokens": [{"name": "shop", "sha256": "9f86...", "grants": [{"buckets": ["carts", "user-*"], "may": ["read", "write"]}],
 *                   "requestsPerSecond": 500}],
 *       "roles": [{"name": "analysts", "grants": [{"buckets": ["*"], "may": ["read", "list"]}]}]
 *     }
 *
 * Tokens are in it as hashes (`circlet token` makes both), so who reads it can use none. Roles are what the claims of a JWT name. The file
 * is read again when it changes; one that is not valid changes nothing.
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

const accessFile = z.strictObject({
  // A file without them is a mistake that would lock everybody out.
  tokens: z.array(
    z.strictObject({
      name: z
        .string()
        .min(1)
        .max(128)
        .refine((name) => !name.startsWith(SUBJECT), `no name begins with ${SUBJECT}`),
      sha256: z.string().regex(/^[0-9a-f]{64}$/),
      grants,
      requestsPerSecond: rate,
    }),
  ),
  roles: z
    .array(z.strictObject({ name: z.string().min(1).max(256), grants, requestsPerSecond: rate }))
    .default([]),
});

export interface Entitled {
  readonly name: string;
  readonly grants: readonly Grant[];
  readonly requestsPerSecond?: number | undefined;
}

export interface Access {
  /** By the SHA-256 of the token, in hex. */
  readonly tokens: ReadonlyMap<string, Entitled>;
  readonly roles: ReadonlyMap<string, Entitled>;
}

export class AccessError extends Error {
  override name = 'AccessError';
}

/** Throws {@link AccessError}, which repeats nothing of the file but names. */
export function parseAccess(text: string): Access {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    throw new AccessError('it is not JSON');
  }
  const parsed = accessFile.safeParse(json);
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw new AccessError(`${issue?.path.join('.') ?? ''}: ${issue?.message ?? 'not valid'}`);
  }
  const { tokens, roles } = parsed.data;
  const names = [...tokens, ...roles].map(({ name }) => name);
  const twice = names.find((name, i) => names.indexOf(name) !== i);
  if (twice !== undefined) throw new AccessError(`"${twice}" is there twice`);
  const same = tokens.find(({ sha256 }, i) => tokens.findIndex((other) => other.sha256 === sha256) !== i);
  if (same !== undefined) throw new AccessError(`"${same.name}" has the token of another`);
  return {
    tokens: new Map(tokens.map((token) => [token.sha256, token])),
    roles: new Map(roles.map((role) => [role.name, role])),
  };
}

/** A mounted Secret is a link that is moved to another file, and nothing tells: it is small enough to be read each time. */
const LOOK_EVERY_MS = 2_000;

/** The file as it is, and each time that it has changed. Throws {@link AccessError} when it cannot be read at first. */
export function watchAccess(
  path: string,
  log: (notice: LogEvent) => void,
  adopt: (access: Access) => void,
): { close(): void } {
  let last: string;
  try {
    last = readFileSync(path, 'utf8');
    adopt(parseAccess(last));
  } catch (error) {
    throw new AccessError(`${path}: ${messageOf(error)}`);
  }
  const look = () => {
    const before = last;
    try {
      last = readFileSync(path, 'utf8');
      if (last === before) return;
      adopt(parseAccess(last));
      log({ level: 'info', event: 'access_changed' });
    } catch (error) {
      const reason = messageOf(error);
      // One that is not there is told once.
      if (last === before) last = reason;
      if (last === before) return;
      // Whoever had access has it still: a typing mistake must not lock everybody out.
      log({ level: 'alarm', event: 'access_file_unusable', fields: { reason } });
    }
  };
  const timer = setInterval(look, LOOK_EVERY_MS).unref();
  return { close: () => clearInterval(timer) };
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

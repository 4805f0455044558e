import type { CredentialExpiry } from '@circlet/shared/io/certificate-expiry.ts';
import { type Problem, Refused } from '../service/problems.ts';
import { hash } from '../node/builtins.ts';
import type { Access, AccessEntry } from './access-file.ts';
import { RateLimiter } from './rate-limit.ts';
import { Principal, JWT_NAME_PREFIX } from './principal.ts';

/** Verifies JWTs. `isRole` returns whether a role name has rights in the access file. */
export interface Issuer {
  verify(token: string, isRole: (name: string) => boolean): Promise<Authentication>;
}

export type Authentication =
  | {
      readonly kind: 'valid';
      readonly subject: string;
      readonly roles: readonly string[];
      /** How long the result may be cached, in milliseconds since the Unix epoch. */
      readonly untilMs: number;
    }
  | { readonly kind: 'invalid' | 'no_role' }
  /** The provider's keys cannot be fetched, so the token may well be valid. */
  | { readonly kind: 'unavailable'; readonly retryAfterMs: number };

export interface AuthenticatorOptions {
  readonly monotonicMs: () => number;
  readonly wallClockMs: () => number;
  readonly issuer?: Issuer | undefined;
}

/** The principal, rate limit and expiry of a token. */
interface Entitlement {
  readonly principal: Principal;
  readonly perSecond: number | undefined;
  readonly untilMs: number;
}

/** Authenticates requests by their `Authorization` header, and enforces each principal's rate limit. */
export class Authenticator {
  /** Identifies the access file in force, so that an operator can tell when a change has arrived. */
  fileSha256: string | undefined;
  private readonly options: AuthenticatorOptions;
  private roles: Access['roles'] = new Map();
  /** The access file's tokens and, below, the verified JWTs, both keyed by the token's SHA-256. */
  private tokens: ReadonlyMap<string, Entitlement> = new Map();
  private verifiedJwts = new Map<string, Entitlement>();
  /** Keyed by principal, because one JWT has several valid encodings and a subject can have many JWTs. */
  private rateLimiters = new Map<string, RateLimiter>();

  constructor(options: AuthenticatorOptions) {
    this.options = options;
  }

  /**
   * Applies a new access file. Cached JWTs and rate limits were derived from the old one, so they are
   * dropped.
   */
  adopt({ tokens, roles }: Access, fileSha256?: string): void {
    this.fileSha256 = fileSha256;
    this.roles = roles;
    this.tokens = new Map(
      [...tokens].map(([id, entry]) => [
        id,
        entitlement(
          entry.name,
          [entry],
          entry.expiresAt === undefined ? undefined : Date.parse(entry.expiresAt),
        ),
      ]),
    );
    this.verifiedJwts = new Map();
    this.rateLimiters = new Map();
  }

  /** When the access file's tokens expire. Of a token and its successor, the earlier counts. */
  get expiries(): CredentialExpiry[] {
    const mortal = [...this.tokens.values()].filter(({ untilMs }) => Number.isFinite(untilMs));
    return Array.from(
      Map.groupBy(mortal, ({ principal }) => principal.name),
      ([name, tokens]) => ({ kind: 'token', name, atMs: Math.min(...tokens.map(({ untilMs }) => untilMs)) }),
    );
  }

  /**
   * Returns the principal, or throws Refused: 401 for missing or invalid credentials, 403 if they grant no
   * rights, 429 over the rate limit, 503 if they cannot be verified. A request that is checked `again` while it
   * lasts counts against the rate limit only once.
   */
  authenticate(
    authorization: string | undefined,
    turn: 'first' | 'again' = 'first',
  ): Principal | Promise<Principal> {
    const admit = (entitled: Entitlement): Principal =>
      turn === 'first' ? this.applyRateLimit(entitled) : entitled.principal;
    const [, token] = /^Bearer ([\x21-\x7e]+)$/i.exec(authorization ?? '') ?? [];
    if (token === undefined) throw new Refused(NO_CREDENTIALS);
    const id = hash('sha256', token, 'hex');
    const known = this.tokens.get(id) ?? this.verifiedJwts.get(id);
    if (known !== undefined && known.untilMs > this.options.wallClockMs()) return admit(known);
    if (known !== undefined && this.tokens.has(id)) throw new Refused(expired(known), known.principal.name);
    if (this.options.issuer === undefined || !JWT.test(token)) throw new Refused(BAD_CREDENTIALS);
    return this.verifyJwt(this.options.issuer, id, token).then(admit);
  }

  private async verifyJwt(issuer: Issuer, id: string, token: string): Promise<Entitlement> {
    const verdict = await issuer.verify(token, (name) => this.roles.has(name));
    if (verdict.kind === 'unavailable')
      throw new Refused({ ...NO_ISSUER, retryAfterMs: verdict.retryAfterMs });
    if (verdict.kind !== 'valid') throw new Refused(verdict.kind === 'invalid' ? BAD_CREDENTIALS : NO_ROLE);
    const roles = verdict.roles.flatMap((role) => this.roles.get(role) ?? []);
    // The access file may have changed during the verification.
    if (roles.length === 0) throw new Refused(NO_ROLE);
    const entitled = entitlement(`${JWT_NAME_PREFIX}${verdict.subject}`, roles, verdict.untilMs);
    remember(this.verifiedJwts, id, entitled);
    return entitled;
  }

  private applyRateLimit({ principal, perSecond }: Entitlement): Principal {
    if (perSecond === undefined) return principal;
    const nowMs = this.options.monotonicMs();
    let limiter = this.rateLimiters.get(principal.name);
    if (limiter === undefined) {
      limiter = new RateLimiter(perSecond, nowMs);
      remember(this.rateLimiters, principal.name, limiter);
    }
    const waitMs = limiter.take(nowMs);
    if (waitMs > 0) throw new Refused({ ...RATE_LIMITED, retryAfterMs: waitMs }, principal.name);
    return principal;
  }
}

/** Combines entries. The highest rate limit applies, and an entry without one removes the limit. */
function entitlement(
  name: string,
  entries: readonly AccessEntry[],
  untilMs = Number.POSITIVE_INFINITY,
): Entitlement {
  const rates = entries.map(({ requestsPerSecond = Number.POSITIVE_INFINITY }) => requestsPerSecond);
  const highestRate = Math.max(...rates);
  const grants = entries.flatMap((each) => each.grants);
  return {
    principal: new Principal(name, grants),
    perSecond: Number.isFinite(highestRate) ? highestRate : undefined,
    untilMs,
  };
}

/** Adds an entry to a bounded cache, evicting the oldest. */
function remember<T>(known: Map<string, T>, key: string, value: T): void {
  known.set(key, value);
  const [oldest] = known.keys();
  if (known.size > CACHED_MAX && oldest !== undefined) known.delete(oldest);
}

function expired({ untilMs }: Entitlement): Problem {
  return {
    code: 'unauthorized',
    reason: 'expired',
    detail: `The token expired at ${new Date(untilMs).toISOString()}. Get a new one from the operator of the cluster.`,
  };
}

const CACHED_MAX = 10_000;
const JWT = /^[\w-]+\.[\w-]+\.[\w-]+$/;

const NO_CREDENTIALS: Problem = {
  code: 'unauthorized',
  reason: 'missing',
  detail:
    'The request has no token. Give the client its token option, or send "Authorization: Bearer TOKEN".',
};
const NO_ROLE: Problem = {
  code: 'forbidden',
  detail: 'Your credentials are valid, but none of your roles has rights in this cluster.',
};
const BAD_CREDENTIALS: Problem = {
  code: 'unauthorized',
  reason: 'invalid',
  detail:
    'The token is unknown or has expired. Get a new one from your identity provider or the operator of the cluster.',
};
const NO_ISSUER: Problem = {
  code: 'issuer_unavailable',
  detail:
    "The token cannot be verified, because this coordinator cannot fetch the identity provider's keys. Retry after the time in Retry-After.",
};
const RATE_LIMITED: Problem = {
  code: 'overloaded',
  reason: 'rate',
  detail: 'These credentials have exceeded their rate limit. Retry after the time in Retry-After.',
};

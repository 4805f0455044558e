import { type Problem, Refused } from '../service/problems.ts';
import { hash } from '../node/builtins.ts';
import type { Access, Entitled } from './access-file.ts';
import { Allowance } from './rate-limit.ts';
import { Principal, SUBJECT } from './principal.ts';

/** Verifies a JWT. `isRole` says which role names have rights here. */
export interface Issuer {
  verify(token: string, isRole: (name: string) => boolean): Promise<Verdict>;
}

export type Verdict =
  | {
      readonly kind: 'valid';
      readonly subject: string;
      readonly roles: readonly string[];
      /** Until when, milliseconds since 1970. */
      readonly untilMs: number;
    }
  | { readonly kind: 'invalid' | 'no_role' }
  /** The provider's keys cannot be fetched, so the token may well be valid. */
  | { readonly kind: 'unavailable'; readonly retryAfterMs: number };

export interface GateOptions {
  readonly monotonicMs: () => number;
  readonly wallClockMs: () => number;
  readonly issuer?: Issuer | undefined;
}

/** What a token is good for. */
interface Entitlement {
  readonly principal: Principal;
  readonly perSecond: number | undefined;
  readonly untilMs: number;
}

/** Lets requests in by their `Authorization`, each principal as often as it may. */
export class Gate {
  private readonly options: GateOptions;
  private roles: Access['roles'] = new Map();
  /** Those of the file, and JWTs that were verified, by the SHA-256 of the token. */
  private tokens: ReadonlyMap<string, Entitlement> = new Map();
  private vouched = new Map<string, Entitlement>();
  /** By principal: one token can be written in several ways, and a subject has many JWTs. */
  private allowances = new Map<string, Allowance>();

  constructor(options: GateOptions) {
    this.options = options;
  }

  /** What was known goes by what was in force before. */
  adopt({ tokens, roles }: Access): void {
    this.roles = roles;
    this.tokens = new Map([...tokens].map(([id, of]) => [id, entitlement(of.name, [of])]));
    this.vouched = new Map();
    this.allowances = new Map();
  }

  /** Throws Refused: 401 without valid credentials, 403 when they are good for nothing here, 429 when they were used too often, 503 when they cannot be checked. */
  admit(authorization: string | undefined): Principal | Promise<Principal> {
    const [, token] = /^Bearer ([\x21-\x7e]+)$/i.exec(authorization ?? '') ?? [];
    if (token === undefined) throw new Refused(NO_CREDENTIALS);
    const id = hash('sha256', token, 'hex');
    const known = this.tokens.get(id) ?? this.vouched.get(id);
    if (known !== undefined && known.untilMs > this.options.wallClockMs()) return this.take(known);
    if (this.options.issuer === undefined || !JWT.test(token)) throw new Refused(BAD_CREDENTIALS);
    return this.vouchedFor(this.options.issuer, id, token);
  }

  private async vouchedFor(issuer: Issuer, id: string, token: string): Promise<Principal> {
    const vouched = await issuer.verify(token, (name) => this.roles.has(name));
    if (vouched.kind === 'unavailable')
      throw new Refused({ ...NO_ISSUER, retryAfterMs: vouched.retryAfterMs });
    if (vouched.kind !== 'valid') throw new Refused(vouched.kind === 'invalid' ? BAD_CREDENTIALS : NO_ROLE);
    const roles = vouched.roles.flatMap((role) => this.roles.get(role) ?? []);
    // The access file may have changed during the verification.
    if (roles.length === 0) throw new Refused(NO_ROLE);
    const entitled = entitlement(`${SUBJECT}${vouched.subject}`, roles, vouched.untilMs);
    remember(this.vouched, id, entitled);
    return this.take(entitled);
  }

  private take({ principal, perSecond }: Entitlement): Principal {
    if (perSecond === undefined) return principal;
    const nowMs = this.options.monotonicMs();
    let allowance = this.allowances.get(principal.name);
    if (allowance === undefined) {
      allowance = new Allowance(perSecond, nowMs);
      remember(this.allowances, principal.name, allowance);
    }
    const waitMs = allowance.take(nowMs);
    if (waitMs > 0) throw new Refused({ ...TOO_OFTEN, retryAfterMs: waitMs });
    return principal;
  }
}

/** As often as the most generous of them says; one that says nothing sets no limit. */
function entitlement(name: string, of: readonly Entitled[], untilMs = Number.POSITIVE_INFINITY): Entitlement {
  const rates = of.map(({ requestsPerSecond = Number.POSITIVE_INFINITY }) => requestsPerSecond);
  const most = Math.max(...rates);
  const grants = of.flatMap((each) => each.grants);
  return {
    principal: new Principal(name, grants),
    perSecond: Number.isFinite(most) ? most : undefined,
    untilMs,
  };
}

function remember<T>(known: Map<string, T>, key: string, value: T): void {
  known.set(key, value);
  const [oldest] = known.keys();
  if (known.size > KNOWN_MAX && oldest !== undefined) known.delete(oldest);
}

const KNOWN_MAX = 10_000;
const JWT = /^[\w-]+\.[\w-]+\.[\w-]+$/;

const NO_CREDENTIALS: Problem = {
  code: 'unauthorized',
  reason: 'missing',
  detail: 'Send "Authorization: Bearer TOKEN" with a token of this cluster.',
};
const NO_ROLE: Problem = {
  code: 'forbidden',
  detail: 'Your credentials are valid, and none of your roles has rights here.',
};
const BAD_CREDENTIALS: Problem = {
  code: 'unauthorized',
  reason: 'invalid',
  detail: 'The token is not known here, or has expired. Whoever runs the cluster gives out new ones.',
};
const NO_ISSUER: Problem = {
  code: 'issuer_unavailable',
  detail:
    "The token cannot be checked, because this coordinator cannot fetch the identity provider's keys. Try again after the time in Retry-After.",
};
const TOO_OFTEN: Problem = {
  code: 'overloaded',
  reason: 'rate',
  detail: 'These credentials may make fewer requests a second. Ask again after the time in Retry-After.',
};
